package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// idleInterval is how long an idle leader may send a follower nothing but heartbeats.
	idleInterval = 250 * time.Millisecond
	// maxAppendBytes limits the size of the entries in one request, which a follower must process within RPCTimeout.
	maxAppendBytes = 4 << 20
)

// dedupPipeline drops AppendEntries requests that carry no new information.
//
// Raft resends the commit index every CommitTimeout, which is most of the cost of an idle cluster. It does not wait for
// responses to pipelined requests, so dropping one is safe. Unresponsive followers are detected by heartbeats, which do
// not use the pipeline.
type dedupPipeline struct {
	raft.AppendPipeline

	mu           sync.Mutex
	sent         time.Time
	commit, prev uint64 // commit index and previous index of the last request sent
}

// AppendEntriesPipeline opens a pipeline to another server.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return &dedupPipeline{AppendPipeline: closeOnFailure(p)}, nil
}

// failFastPipeline closes its pipeline after the first response that is not a success.
//
// Raft stops consuming responses at that point, but may still be sending. The transport blocks a sender until earlier
// responses are consumed, so without this, replication to the follower and Raft's shutdown would hang forever.
type failFastPipeline struct {
	raft.AppendPipeline
	responses chan raft.AppendFuture
	closed    chan struct{}
	closeOnce sync.Once
	forwarder sync.WaitGroup
}

func closeOnFailure(inner raft.AppendPipeline) *failFastPipeline {
	p := &failFastPipeline{AppendPipeline: inner, responses: make(chan raft.AppendFuture), closed: make(chan struct{})}
	p.forwarder.Go(p.forward)
	return p
}

func (p *failFastPipeline) forward() {
	for {
		var f raft.AppendFuture
		select {
		case f = <-p.AppendPipeline.Consumer():
		case <-p.closed:
			return
		}
		failed := !f.Response().Success || f.Response().Term > f.Request().Term
		select {
		case p.responses <- f:
		case <-p.closed:
			return
		}
		if failed {
			_ = p.AppendPipeline.Close() // never fails, and may be repeated
			return
		}
	}
}

// Consumer returns the responses, up to and including the first failure.
func (p *failFastPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close closes the pipeline and waits until no more responses are delivered.
func (p *failFastPipeline) Close() error {
	p.closeOnce.Do(func() { close(p.closed) })
	p.forwarder.Wait()
	return p.AppendPipeline.Close()
}

// AppendEntries sends a request unless it is redundant. It splits requests that exceed maxAppendBytes.
func (q *dedupPipeline) AppendEntries(
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	if !q.shouldSend(args) {
		return nil, nil
	}
	for {
		head, more := splitRequest(args)
		if !more {
			return q.AppendPipeline.AppendEntries(args, resp)
		}
		if _, err := q.AppendPipeline.AppendEntries(head, new(raft.AppendEntriesResponse)); err != nil {
			return nil, err
		}
	}
}

// splitRequest removes the leading entries that fit in one request from args and returns them as head. If all entries
// fit, it returns args unchanged and more is false.
func splitRequest(args *raft.AppendEntriesRequest) (head *raft.AppendEntriesRequest, more bool) {
	n := entriesThatFit(args.Entries)
	if n == len(args.Entries) {
		return args, false
	}
	first, last := *args, args.Entries[n-1]
	first.Entries = args.Entries[:n]
	args.Entries = args.Entries[n:]
	args.PrevLogEntry = last.Index
	args.PrevLogTerm = last.Term
	return &first, true
}

// entriesThatFit returns how many of the entries fit in one request. The first entry always fits.
func entriesThatFit(entries []*raft.Log) int {
	bytes := 0
	for i, l := range entries {
		if bytes += len(l.Data); bytes > maxAppendBytes && i > 0 {
			return i
		}
	}
	return len(entries)
}

// shouldSend reports whether a request has entries or new indexes, or idleInterval has passed. If so, it records the
// request as sent.
func (q *dedupPipeline) shouldSend(args *raft.AppendEntriesRequest) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(args.Entries) == 0 && args.LeaderCommitIndex == q.commit && args.PrevLogEntry == q.prev &&
		time.Since(q.sent) < idleInterval {
		return false
	}
	q.sent = time.Now()
	q.commit = args.LeaderCommitIndex
	q.prev = args.PrevLogEntry
	return true
}
