package server

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/gossip"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestOnlyServersOfThisHistoryAreAdded(t *testing.T) {
	withLeader(t, "gossip", "", func(l *testLeader) {
		for name, change := range map[string]func(*gossip.Tags){
			"other cluster": func(m *gossip.Tags) { m.ClusterID = "other" },
			"other epoch":   func(m *gossip.Tags) { m.Epoch = "old" },
			"no log":        func(m *gossip.Tags) { m.Bootstrapped = false },
			"too old":       func(m *gossip.Tags) { m.Level-- },
			"no member":     func(*gossip.Tags) { l.load(st.Row(&state.Keyring{})) },
		} {
			change(l.announce())
			l.ok(l.term.Load().addServers(l.t.Context()))
			l.wantServers(name, "A")
			l.load()
		}

		l.announce()
		l.ok(l.term.Load().addServers(l.t.Context()))
		l.wantServers("a valid server", "Ax")

		l.ok(l.RemovePeer(l.t.Context(), "x"))
		l.ok(l.term.Load().addServers(l.t.Context()))
		l.wantServers("just removed", "A")
	})
}

func TestJoin(t *testing.T) {
	withLeader(t, "requests", "bc", func(l *testLeader) {
		join := func(id string, change func(*api.JoinRequest)) error {
			req := &api.JoinRequest{NodeID: id, PeerAddr: l.addr(id), ClusterID: "test", Level: state.MaxLevel}
			change(req)
			_, err := l.Join(l.t.Context(), req)
			return err
		}

		l.load(st.Row(&state.RemovedNode{NodeID: "r"}))
		l.refused(join("x", func(r *api.JoinRequest) { r.ClusterID = "other" }), "belongs to cluster")
		l.refused(join("x", func(r *api.JoinRequest) { r.Level-- }), "feature level")
		l.refused(join("r", func(*api.JoinRequest) {}), "not a member")
		l.ok(join("x", func(*api.JoinRequest) {}))
		l.wantServers("a new server", "ABCx")

		l.respond("x", api.PingResponse{NodeID: "y"})
		atX := func(r *api.JoinRequest) { r.PeerAddr, r.Wiped = l.addr("x"), true }
		l.refused(join("z", atX), "not server z")
		l.ok(join("y", atX))
		l.wantServers("an address was taken over", "ABCy")

		l.ok(join("b", func(r *api.JoinRequest) { r.Wiped = true }))
		l.wantServers("a voter has lost its log", "ACyb")
	})
}

func TestDeadServerIsRemovedOnceItIsReplaced(t *testing.T) {
	withLeader(t, "removal", "bcd", func(l *testLeader) {
		l.ok(l.raft.AddNonvoter(l.t.Context(), "x", l.addr("x")))
		for _, tc := range []struct {
			name, dead string
			deadFor    time.Duration
			wanted     int
			want       string
		}{
			{"has returned", "", deadAfter, 3, "ABCDx"},
			{"the leader itself", "a", deadAfter, 3, "ABCDx"},
			{"too recent", "d", deadAfter - 1, 3, "ABCDx"},
			{"five are wanted", "d", deadAfter, 5, "ABCDx"},
			{"the replacement has no vote", "cd", deadAfter, 1, "ABCDx"},
			{"replaced", "d", deadAfter, 3, "ABCx"},
		} {
			l.gossip.dead, l.cfg.Server.BootstrapExpect = tc.dead, tc.wanted
			since := time.Now().Add(-tc.deadFor)
			l.ok(l.term.Load().removeDead(l.t.Context(), map[string]time.Time{"a": since, "d": since}))
			l.wantServers(tc.name, tc.want)
		}

		l.load(st.Row(&state.RemovedNode{NodeID: "c"}))
		l.ok(l.term.Load().removeNonMembers(l.t.Context()))
		l.wantServers("a node was removed", "ABx")
	})
}

func TestRemovalKeepsQuorum(t *testing.T) {
	withLeader(t, "one unreachable", "bc", func(l *testLeader) {
		l.network.Isolate(l.host("c"))
		time.Sleep(2 * contactTimeout)

		l.refused(l.RemovePeer(l.t.Context(), "b"), "would lose quorum")
		l.refused(l.Leave(l.t.Context()), "would lose quorum")
		l.ok(l.RemovePeer(l.t.Context(), "c"))
		l.wantServers("after the removals", "AB")
	})
}

// TestMembershipError checks that Raft's rejections are not reported as internal errors.
func TestMembershipError(t *testing.T) {
	for _, c := range []struct {
		err  error
		want error
	}{
		{nil, nil},
		{fmt.Errorf("transfer: %w", consensus.ErrNotLeader), api.ErrNotLeader},
		{fmt.Errorf("remove: %w", consensus.ErrNoSuchServer), api.ErrNotFound},
		{errors.New("need at least one voter in configuration"), api.ErrConflict},
		{errors.New("transfer leadership to s3: it has no vote; promote it first"), api.ErrConflict},
		{context.DeadlineExceeded, context.DeadlineExceeded},
	} {
		if got := (&Server{}).membershipError(c.err); !errors.Is(got, c.want) {
			t.Errorf("%v became %v, want %v", c.err, got, c.want)
		}
	}
}
