package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/metrics"
	"github.com/drover-io/drover/state"
)

func TestPassiveServer(t *testing.T) {
	withLeader(t, "leaves the original alone", "", func(l *testLeader) {
		t, term := l.t, l.term.Load()
		l.load(st.Passive, st.Row(&state.Keyring{Expelled: 1}), st.Row(&state.TrustedNode{NodeID: "b", Server: true}),
			st.Row(&state.TrustedNode{NodeID: "c", Server: true}),
			st.Row(&state.RemovedNode{NodeID: "a"}), st.Row(&state.RemovedNode{NodeID: "own"}))

		for id, want := range map[string]bool{"a": false, "b": false, "joined after the backup": false, "own": true} {
			if got := l.Removed(trust.Identity{NodeID: id}); got != want {
				t.Errorf("node %q is told that it was removed: %t", id, got)
			}
		}

		for _, running := range [][2]string{{"b:4647", "b"}, {"b:4647", "rejoined"}, {"a:4647", "a"}} {
			l.cfg.Identify = func(_ context.Context, addr string) (string, error) {
				if addr != running[0] {
					return "", api.ErrUnreachable
				}
				return running[1], nil
			}
			if err := term.resume(t.Context()); !errors.Is(err, api.ErrConflict) {
				t.Errorf("resuming beside %v: %v", running, err)
			}
		}
		l.cfg.Identify = func(context.Context, string) (string, error) { return "c", nil }
		l.ok(l.checkOriginalStopped(t.Context(), l.store.Snapshot()))

		// This server has no network table, so it would panic if it looked for due certificates.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second+manageInterval)
		defer cancel()
		before, certificates := l.raft.CommitIndex(), term.certificateController()
		l.ok(term.rotateKeys(ctx))
		if err := certificates.Run(ctx); !errors.Is(err, ctx.Err()) || l.raft.CommitIndex() != before {
			t.Errorf("%d commands were committed: %v", l.raft.CommitIndex()-before, err)
		}
	})
}

func TestPassiveServerWaitsForActivation(t *testing.T) {
	withLeader(t, "snapshots, logs and joins", "", func(l *testLeader) {
		founder, err := trust.Founder("c")
		l.ok(err)
		public, err := founder.PublicKey()
		l.ok(err)

		ca := founder.Authority
		l.load(st.Passive, st.Row(&state.Keyring{Certificate: ca.Certificate, Key: ca.Key}))
		l.cfg.Clock = time.Now
		l.counters = newCounters(metrics.New("test"))
		apply := func(cmd state.Command) {
			err, _ := l.store.ApplyCommand(l.store.Snapshot().Index()+1, st.Term, cmd).(error)
			l.ok(err)
		}

		join := &api.EnrolRequest{Invitation: "i", NodeID: "b"}
		apply(state.SetLogSettings{Settings: state.LogSettings{Endpoint: "https://logs.example.com"}})
		apply(state.Invite{Time: l.Now(),
			Invitation: state.Invitation{ID: "i", SecretHash: trust.SecretHash(join.Secret), Uses: 1, TTL: time.Hour}})

		for _, active := range []bool{false, true} {
			keys, err := l.issueKeys(&state.TrustedNode{NodeID: "c"}, public)
			l.ok(err)
			for what, got := range map[string]bool{
				"takes snapshots":    l.newBackupScheduler().UpToDate(),
				"forwards logs":      l.withClusterInfo(l.store.Snapshot(), new(api.PollResponse)).LogDestination != 0,
				"has active keys":    !keys.Passive,
				"admits an old node": l.checkEnrollment(l.t.Context(), join) == nil,
			} {
				if got != active {
					l.t.Errorf("active %t: it %s: %t", active, what, got)
				}
			}
			apply(state.ActivateCluster{})
		}
	})
}
