package server

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/gossip"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/metrics"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestLeaderRaisesAnOldLevel(t *testing.T) {
	const old, newest = feature.MinLevel - 1, state.MaxLevel
	for name, c := range map[string]struct {
		levels  map[string]int // of the followers that gossip knows
		refusal string
		leader  string
	}{
		"all are new":        {map[string]int{"b": newest, "c": newest}, "", "a"},
		"one is down":        {map[string]int{"b": feature.MinLevel}, "", "a"},
		"no quorum is known": {nil, "only 1 of 3 servers", "a"},
		"an old one runs":    {map[string]int{"b": newest, "c": old}, "older ones run (c)", "c"},
	} {
		withLeader(t, name, "bc", func(l *testLeader) {
			l.counters = newCounters(metrics.New("test"))
			l.load(func(c *st.Cluster) { c.Level = old })
			for id, level := range c.levels {
				l.gossip.servers = append(l.gossip.servers, gossip.Member{Tags: gossip.Tags{ID: id, Level: level}})
			}

			err := l.term.Load().reachMinLevel(l.t.Context())
			time.Sleep(5 * time.Second) // for an election
			if c.refusal == "" {
				l.ok(err)
			} else {
				l.refused(err, c.refusal)
			}

			if raised := slices.ContainsFunc(l.proposed(), raisesLevel); raised != (c.refusal == "") {
				l.t.Errorf("proposed a rise: %t", raised)
			}
			if leader, _ := l.raft.Leader(); leader != c.leader {
				l.t.Errorf("the leader is %s, want %s", leader, c.leader)
			}
		})
	}
}

func TestOldAgentsCannotJoin(t *testing.T) {
	const old, want = feature.MinLevel - 1, "upgrade it to Drover " + feature.MinRelease

	withLeader(t, "worker", "", func(l *testLeader) {
		req := &api.RegisterRequest{Node: &state.Node{ID: "b", Name: "b", Level: old}}
		_, err := l.Register(l.t.Context(), apiserver.Caller{NodeID: "b"}, req)
		l.refused(err, want)
		if errors.Is(err, api.ErrForbidden) {
			l.t.Error("the error makes the worker's agent exit")
		}
	})

	withLeader(t, "server", "", func(l *testLeader) {
		_, err := l.Join(l.t.Context(), &api.JoinRequest{NodeID: "x", Name: "x", PeerAddr: l.addr("x"), Level: old})
		l.refused(err, want)
		l.wantServers("after the request", "A")
	})

	withLeader(t, "founding server", "", func(l *testLeader) {
		tags := l.announce()
		tags.Level, tags.Bootstrapped = old, false
		_, reason := l.initialServers(context.Background(), 2)
		l.refused(errors.New(reason), want)
	})
}

func TestUnmigratedStateIsNotServed(t *testing.T) {
	withLeader(t, "poll", "", func(l *testLeader) {
		l.load(func(c *st.Cluster) { c.Level = feature.MinLevel - 1 })
		_, err := l.Poll(l.t.Context(), apiserver.Caller{NodeID: "b"}, &api.PollRequest{NodeID: "b"})
		l.refused(err, "its state is at level 6")
		l.refused(l.Outdated(), "its state is at level 6")
	})
}
