package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// quietFor is how long a follower of an idle leader is told nothing beside heartbeats.
	quietFor = 250 * time.Millisecond
	// maxAppendBytes bounds the entries in one message: a follower must read, write and answer it within RPCTimeout.
	maxAppendBytes = 4 << 20
)

// quietPipeline says to a follower only what is new.
//
// Raft repeats the commit index every CommitTimeout, in case it moved, which is most of what an idle cluster costs. It
// waits for no answer to a message that it sends through a pipeline, so one that is not sent is never missed; a
// follower's silence is noticed by the heartbeats, which go another way.
type quietPipeline struct {
	raft.AppendPipeline

	mu           sync.Mutex
	sent         time.Time
	commit, prev uint64 // of the last message sent
}

// AppendEntriesPipeline opens a pipeline to another server.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return &quietPipeline{AppendPipeline: closeOnFailure(p)}, nil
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

// AppendEntries sends entries, a commit index that moved, or now and then a sign that the pipeline still works.
func (q *quietPipeline) AppendEntries(
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	if !q.news(args) {
		return nil, nil
	}
	for {
		head, more := split(args)
		if !more {
			return q.AppendPipeline.AppendEntries(args, resp)
		}
		if _, err := q.AppendPipeline.AppendEntries(head, new(raft.AppendEntriesResponse)); err != nil {
			return nil, err
		}
	}
}

// split takes from a message as many entries as one may carry, when it has more. What is left is the message that
// follows.
func split(args *raft.AppendEntriesRequest) (head *raft.AppendEntriesRequest, more bool) {
	n := fitting(args.Entries)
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

// fitting is how many of the entries, one at least, one message may carry.
func fitting(entries []*raft.Log) int {
	bytes := 0
	for i, l := range entries {
		if bytes += len(l.Data); bytes > maxAppendBytes && i > 0 {
			return i
		}
	}
	return len(entries)
}

// news reports whether a message says something new, and notes it as sent.
func (q *quietPipeline) news(args *raft.AppendEntriesRequest) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(args.Entries) == 0 && args.LeaderCommitIndex == q.commit && args.PrevLogEntry == q.prev &&
		time.Since(q.sent) < quietFor {
		return false
	}
	q.sent = time.Now()
	q.commit = args.LeaderCommitIndex
	q.prev = args.PrevLogEntry
	return true
}
