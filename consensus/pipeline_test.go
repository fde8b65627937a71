package consensus

import (
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// countingPipeline counts the requests that are sent.
type countingPipeline struct {
	raft.AppendPipeline
	sent int
}

func (c *countingPipeline) AppendEntries(
	*raft.AppendEntriesRequest, *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	c.sent++
	return nil, nil
}

func TestDedupPipeline(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		out := &countingPipeline{}
		q := &dedupPipeline{AppendPipeline: out}
		send := func(want int, op string, args raft.AppendEntriesRequest) {
			t.Helper()
			before := out.sent
			if _, err := q.AppendEntries(&args, nil); err != nil {
				t.Fatal(err)
			}
			if got := out.sent - before; got != want {
				t.Errorf("%s: sent %d, want %d", op, got, want)
			}
		}
		send(1, "first request", raft.AppendEntriesRequest{PrevLogEntry: 7, LeaderCommitIndex: 6})
		send(0, "duplicate", raft.AppendEntriesRequest{PrevLogEntry: 7, LeaderCommitIndex: 6})
		send(1, "committed", raft.AppendEntriesRequest{PrevLogEntry: 7, LeaderCommitIndex: 7})
		send(1, "an entry", raft.AppendEntriesRequest{PrevLogEntry: 7, LeaderCommitIndex: 7,
			Entries: []*raft.Log{{Index: 8}}})
		send(1, "new previous index", raft.AppendEntriesRequest{PrevLogEntry: 8, LeaderCommitIndex: 7})
		send(0, "duplicate", raft.AppendEntriesRequest{PrevLogEntry: 8, LeaderCommitIndex: 7})
		time.Sleep(idleInterval)
		send(1, "after the idle interval", raft.AppendEntriesRequest{PrevLogEntry: 8, LeaderCommitIndex: 7})
	})
}

// TestSenderIsNotBlockedAfterAFailure: as Raft does, the test stops consuming at the first rejection and keeps sending.
func TestSenderIsNotBlockedAfterAFailure(t *testing.T) {
	open := func() *raft.NetworkTransport {
		tr, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, time.Minute, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { tr.Close() })
		return tr
	}
	leader, follower := open(), open()
	go func() {
		for {
			select {
			case rpc := <-follower.Consumer():
				rpc.Respond(&raft.AppendEntriesResponse{Success: false}, nil)
			case <-t.Context().Done():
				return
			}
		}
	}()
	p, err := (&transport{NetworkTransport: leader}).AppendEntriesPipeline("follower", follower.LocalAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	failed := make(chan error, 1)
	go func() {
		var err error
		for index := uint64(1); err == nil; index++ {
			_, err = p.AppendEntries(&raft.AppendEntriesRequest{PrevLogEntry: index}, new(raft.AppendEntriesResponse))
		}
		failed <- err
	}()
	<-p.Consumer()
	select {
	case <-failed:
	case <-time.After(30 * time.Second):
		t.Error("the sender is still blocked")
	}
}
