package consensus

import (
	"errors"
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// markedJournal is a journal that appends a marker to its snapshot.
type markedJournal struct{ journal }

func (m *markedJournal) Snapshot() func(io.Writer) error {
	save := m.journal.Snapshot()
	return func(w io.Writer) error {
		if err := save(w); err != nil {
			return err
		}
		_, err := io.WriteString(w, "recovered\n")
		return err
	}
}

// Two of three servers lose their disks. The third recovers with its whole log, and the others rejoin as new servers.
func TestRecover(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, nil)
		l := cl.leader()
		cl.propose(l, "a")
		if err := l.Recover(t.Context(), &markedJournal{}); !errors.Is(err, ErrHasLeader) {
			t.Fatalf("recovered a cluster that has a leader: %v", err)
		}
		cl.propose(l, "b")
		cl.converged()
		var lost []*server
		for _, s := range cl.all() {
			if s != l {
				cl.net.Kill(s.host, simnet.Refuse)
				cl.stop(s)
				lost = append(lost, s)
			}
		}
		// An entry that no follower acknowledged exists only in the leader's log.
		if _, err := l.Propose(t.Context(), []byte("maybe")); !errors.Is(err, ErrUnknownOutcome) {
			t.Fatalf("a lone leader acknowledged: %v", err)
		}
		waitfor.Until(t, "the lone leader steps down", func() bool { id, _ := l.Leader(); return id == "" })
		at := l.Standing()
		gap, err := l.Entries(at.Commit, 10)
		if err != nil || len(gap) != 1 || string(gap[0].Data) != "maybe" || at.LastIndex <= at.Commit ||
			at.LastTerm == 0 {
			t.Errorf("position %+v, uncommitted entries %v, %v", at, gap, err)
		}
		if err := l.Recover(t.Context(), &markedJournal{}); err != nil {
			t.Fatal(err)
		}
		waitfor.Until(t, "the survivor becomes the leader", l.IsLeader)
		cl.propose(l, "c")
		if got, want := l.fsm.all(), []string{"a", "b", "maybe", "recovered", "c"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if now := l.Standing(); now.LastIndex <= at.LastIndex || now.Term <= at.Term {
			t.Errorf("position changed from %+v to %+v", at, now)
		}
		for _, s := range lost {
			if err := os.RemoveAll(s.dir); err != nil {
				t.Fatal(err)
			}
			cl.net.Restart(s.host)
			again := cl.open(s.id, s.host.IP())
			if err := l.AddNonvoter(t.Context(), again.id, again.addr); err != nil {
				t.Fatal(err)
			}
			waitfor.Until(t, "a wiped server votes again", func() bool {
				promoted, err := l.PromoteCaughtUp(t.Context())
				return err == nil && len(promoted) == 1
			})
		}
		cl.propose(l, "d")
		cl.converged()
		if err := l.Transfer(t.Context(), ""); err != nil {
			t.Errorf("the recovered server cannot transfer leadership: %v", err)
		}
		cl.propose(cl.leader(), "e")
		cl.converged()
	})
}

// A survivor that has restarted does not know its commit index, but can still recover.
func TestRecoverAfterRestart(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, nil)
		f := cl.follower()
		cl.propose(cl.leader(), "a")
		cl.converged()
		for _, s := range cl.all() {
			cl.net.Kill(s.host, simnet.Refuse)
			cl.stop(s)
		}
		cl.net.Restart(f.host)
		f = cl.open(f.id, f.host.IP())
		time.Sleep(3 * time.Second)
		if at := f.Standing(); at.Commit != 0 || at.LastIndex == 0 {
			t.Errorf("position %+v", at)
		}
		if err := f.Recover(t.Context(), &journal{}); err != nil {
			t.Fatal(err)
		}
		waitfor.Until(t, "the survivor becomes the leader", f.IsLeader)
		cl.propose(f, "b")
		if got, want := f.fsm.all(), []string{"a", "b"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		empty := cl.open("n9", "10.0.0.9")
		if err := empty.Recover(t.Context(), &journal{}); err == nil {
			t.Error("a server without a log was recovered")
		}
		cl.stop(f)
		f = cl.open(f.id, f.host.IP()) // the recovery is durable
		waitfor.Until(t, "the survivor becomes the leader after a restart", f.IsLeader)
		if got, want := f.fsm.all(), []string{"a", "b"}; !slices.Equal(got, want) {
			t.Errorf("after a restart: got %q, want %q", got, want)
		}
	})
}
