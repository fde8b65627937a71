package server

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/gossip"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/metrics"
	"github.com/drover-io/drover/state"
)

func TestServerOfAnotherHistoryIsKeptOutOfRaft(t *testing.T) {
	accepts := func(id, epoch string) func(*st.Cluster) bool {
		return func(c *st.Cluster) bool {
			c.Epoch = "ours"
			members := &fakeGossip{servers: []gossip.Member{{Tags: gossip.Tags{ID: id, Epoch: epoch}}}}
			return (&Server{store: c.Store(), members: members}).sharesHistory("x")
		}
	}

	st.Check(t, nil, accepts("x", "ours"), st.Cases[bool]{true: {"same epoch": st.Restored}})
	st.Check(t, nil, accepts("x", "old"), st.Cases[bool]{false: {"other epoch": st.Restored}})
	st.Check(t, nil, accepts("x", ""), st.Cases[bool]{false: {"no epoch": st.Restored}})
	st.Check(t, nil, accepts("y", "ours"), st.Cases[bool]{false: {"unknown": st.Restored}, true: {"no recovery": nil}})
}

func TestOnlyAConfirmedRecoveryOutdatesAServer(t *testing.T) {
	type progress = api.ProgressResponse
	for name, change := range map[string]func(*gossip.Tags, *progress){
		"recovered":              func(*gossip.Tags, *progress) {},
		"other cluster":          func(m *gossip.Tags, _ *progress) { m.ClusterID = "other" },
		"no log":                 func(m *gossip.Tags, _ *progress) { m.Bootstrapped = false },
		"same epoch":             func(m *gossip.Tags, p *progress) { m.Epoch, p.Epoch = "ours", "ours" },
		"no epoch":               func(m *gossip.Tags, p *progress) { m.Epoch, p.Epoch = "", "" },
		"same generation":        func(m *gossip.Tags, p *progress) { m.Generation, p.Generation = 0, 0 },
		"other server responds":  func(_ *gossip.Tags, p *progress) { p.NodeID = "y" },
		"unconfirmed epoch":      func(_ *gossip.Tags, p *progress) { p.Epoch = "ours" },
		"unconfirmed generation": func(_ *gossip.Tags, p *progress) { p.Generation = 0 },
	} {
		withLeader(t, name, "", func(l *testLeader) {
			tags, response := l.announce(), &progress{NodeID: "x", Level: state.MaxLevel, Epoch: "new", Generation: 1}
			tags.Epoch, tags.Generation = "new", 1
			change(tags, response)
			l.respond("x", response)

			ctx, cancel := context.WithTimeout(l.t.Context(), historyCheckInterval)
			defer cancel()
			_ = l.watchHistory(ctx) // returns the error of ctx
			if left := !l.raft.IsLeader(); left != (name == "recovered") {
				l.t.Errorf("has left Raft: %t", left)
			}
		})
	}
}

func TestEpochIsReadFromALogThatIsNotApplied(t *testing.T) {
	withLeader(t, "restart", "", func(l *testLeader) {
		l.store = state.NewStore()
		for _, epoch := range []string{"", "logged"} {
			data, err := state.Encode(state.InitCluster{ClusterID: "test", Epoch: epoch})
			l.ok(err)
			_, err = l.raft.Propose(l.t.Context(), data)
			l.ok(err)
		}

		if got, err := l.loggedEpoch(); got != "logged" {
			l.t.Errorf("got the epoch %q and %v", got, err)
		}
	})
}

func TestNodeOfAnotherClusterGetsNoAssignments(t *testing.T) {
	withLeader(t, "refusals", "", func(l *testLeader) {
		ctx, caller := l.t.Context(), apiserver.Caller{NodeID: "x"}
		for want, tc := range map[string]struct {
			id, cluster, epoch string
			change             st.Change
		}{
			`agent "x" cannot`:    {"y", "test", "ours", nil},
			"belongs to cluster":  {"x", "other", "ours", nil},
			"earlier incarnation": {"x", "test", "old", nil},
			"was removed":         {"x", "test", "ours", st.Row(&state.RemovedNode{NodeID: "x"})},
			"not a member":        {"x", "test", "ours", st.Row(&state.Keyring{})},
		} {
			l.load(tc.change)
			_, err := l.Poll(ctx, caller, &api.PollRequest{NodeID: tc.id, ClusterID: tc.cluster, Epoch: tc.epoch})
			l.refused(err, want)

			_, err = l.Register(ctx, caller, &api.RegisterRequest{
				Node: &state.Node{ID: tc.id}, ClusterID: tc.cluster, History: api.History{Epoch: tc.epoch},
			})
			l.refused(err, want)
		}

		l.term.Store(nil)
		l.ok(l.checkHistory(api.History{Epoch: "ours"}, "x"))
		l.refused(l.checkHistory(api.History{Epoch: "old"}, "x"), "different history")
	})
}

func TestRestoreExceedsTheGenerationOfAWrongClock(t *testing.T) {
	withLeader(t, "restore", "", func(l *testLeader) {
		l.counters, l.cfg.Clock = newCounters(metrics.New("test")), time.Now
		ahead := api.History{Epoch: "old", Generation: 1 << 32}
		l.refused(l.checkHistory(ahead, "x"), "earlier incarnation")
		l.refused(l.checkHistory(api.History{Epoch: "old", Generation: 1 << 63}, "y"), "earlier incarnation")

		var saved bytes.Buffer
		l.ok(l.store.Snapshot().Backup(&saved))
		l.ok(l.RestoreSnapshot(l.t.Context(), &saved, int64(saved.Len()), ""))
		if got := l.store.Snapshot().Generation(); got != ahead.Generation+1 {
			l.t.Errorf("got generation %d", got)
		}
	})
}

func TestOutdatedServerSendsNoAssignments(t *testing.T) {
	withLeader(t, "behind", "", func(l *testLeader) {
		snap := l.store.Snapshot()
		for _, req := range []*api.PollRequest{{Index: snap.Index() + 1}, {RestoreGeneration: 1}} {
			_, err := l.pollResponse(snap, req)
			l.refused(err, "behind")
		}
	})
}

func TestOnlyTheRegisteredAgentReports(t *testing.T) {
	withLeader(t, "reports", "", func(l *testLeader) {
		report := func(cluster string, r state.NodeReport) error {
			req := &api.ReportRequest{ClusterID: cluster, Report: r}
			_, err := l.Report(l.t.Context(), apiserver.Caller{NodeID: "a"}, req)
			return err
		}

		l.ok(report("test", state.NodeReport{NodeID: "a"}))
		l.refused(report("other", state.NodeReport{NodeID: "a"}), "belongs to cluster")
		l.refused(report("test", state.NodeReport{NodeID: "b"}), "cannot report for")
		l.refused(report("test", state.NodeReport{NodeID: "a", Boot: 1}), "not registered")
	})
}

func TestPartitionedServerSendsNoAssignments(t *testing.T) {
	withLeader(t, "no leader", "b", func(l *testLeader) {
		l.network.Isolate(l.host("a"))
		time.Sleep(30 * time.Second)

		_, err := l.Poll(l.t.Context(), apiserver.Caller{NodeID: "x"}, &api.PollRequest{NodeID: "x"})
		l.refused(err, "has not heard from a leader")
	})
}

func TestLeaderKeepsTheEpochAndItsNodes(t *testing.T) {
	withLeader(t, "maintenance", "", func(l *testLeader) {
		l.load(st.Lost("c"))
		before := l.raft.LastIndex()

		l.ok(l.term.Load().initEpoch(l.t.Context()))
		l.ok(l.term.Load().completeRemovals(l.t.Context()))
		if l.raft.LastIndex() != before {
			l.t.Error("the leader has proposed a change")
		}
	})
}
