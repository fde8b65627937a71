package state

import (
	"fmt"
	"strings"
	"testing"
)

// failAndRevert fails the deployment of job "a", and completes its automatic rollback.
func (h *testStore) failAndRevert() {
	h.t.Helper()
	h.setRolloutStatus(RolloutFailed, func(*GroupRollout) {})
	j := h.rolled()
	h.must(ApplyPlan{Term: testTerm, Rollouts: []RolloutChange{{Namespace: "default", JobID: "a", Revert: true,
		JobModifyIndex: j.JobModifyIndex, ModifyIndex: j.Rollout.ModifyIndex, Rollout: j.Rollout}}})
	h.stable()
}

func (h *testStore) applyShop(r *Release, jobs ...*Job) {
	h.t.Helper()
	cmd := h.applyCommand("shop", jobs)
	for i := range cmd.Jobs {
		cmd.Jobs[i].Release = r
	}
	h.must(cmd)
}

// wantShop checks the versions of the stack "shop", oldest first.
func (h *testStore) wantShop(want ...string) {
	h.t.Helper()
	var got []string
	for _, v := range h.snap().Stack("default", "shop").Versions {
		text := fmt.Sprint(v.Version, v.Jobs, v.Commit)
		if v.Derived {
			text += " derived"
		}
		got = append([]string{text}, got...)
	}
	if got, want := strings.Join(got, "; "), strings.Join(want, "; "); got != want {
		h.t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestStackHasTheNumbersOfItsOnlyJob(t *testing.T) {
	h := newTestStore(t).raise()
	h.applyShop(fromCommit("a"), rolledJob("first", 2))
	h.stable()
	h.must(RegisterJob{Job: rolledJob("first", 3), Scales: true})
	h.must(RegisterJob{Job: rolledJob("first", 4), Scales: true})
	h.applyShop(fromCommit("a"), rolledJob("first", 4))
	h.wantShop("0 [{a 0}]aaaaaaa")

	h.applyShop(fromCommit("b"), rolledJob("good", 2))
	h.stable()
	h.applyShop(fromCommit("c"), rolledJob("bad", 2))
	h.failAndRevert()
	h.must(RegisterJob{Job: rolledJob("edited", 2)})
	h.must(RevertStack{Namespace: "default", Name: "shop", Version: 3})

	h.wantShop("0 [{a 0}]aaaaaaa", "3 [{a 3}]bbbbbbb", "4 [{a 4}]ccccccc", "5 [{a 5}]bbbbbbb derived", "6 [{a 6}]",
		"7 [{a 7}]bbbbbbb")
	h.wantRelease(*fromCommit("b"))
}

func TestChangeOfOneJobKeepsTheOtherMembers(t *testing.T) {
	h := newTestStore(t).raise()
	h.applyShop(fromCommit("a"), testJob("a", 1), testJob("b", 1))
	h.must(StopJob{Namespace: "default", JobID: "b"})
	h.must(RegisterJob{Job: testJob("a", 2)})
	h.wantShop("0 [{a 0} {b 0}]aaaaaaa", "1 [{a 1} {b 0}]")
}

// Writing a Secret renews its pods, between the moments at which an apply reads and writes the stack.
func TestChangeOfOneJobDoesNotFailAnApplyOfOthers(t *testing.T) {
	h := newTestStore(t).raise()
	h.applyShop(nil, testJob("a", 1), testJob("b", 1))
	first, second := h.applyCommand("shop", []*Job{testJob("b", 2)}), h.applyCommand("shop", []*Job{testJob("c", 1)})

	h.must(RegisterJob{Job: testJob("a", 2)})
	h.must(RegisterJob{Job: testJob("a", 3)})
	h.must(first)
	h.must(RegisterJob{Job: testJob("a", 4)})
	h.mustFail(second, ErrIndexMismatch)
}

func TestRollbacksDoNotDisplaceReleases(t *testing.T) {
	h := newTestStore(t).raise()
	h.applyShop(nil, rolledJob("good", 2))
	h.stable()
	for i := range maxStackVersions + 2 {
		h.applyShop(nil, rolledJob(fmt.Sprint("bad", i), 2))
		h.failAndRevert()
	}

	// The failed releases have the odd numbers.
	k := h.snap().Stack("default", "shop")
	for version, want := range map[uint64]bool{0: true, 1: false, 3: false, 5: true, 6: false, 24: true} {
		if got := k.Version(version) != nil; got != want {
			t.Errorf("version %d is stored: %t, want %t", version, got, want)
		}
	}
	h.must(RevertStack{Namespace: "default", Name: "shop", Version: 0})
}

func TestLevel8RecordsChangesOutsideStacks(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 7})
	h.applyShop(nil, rolledJob("first", 2), testJob("b", 1))
	h.must(RegisterJob{Job: testJob("b", 2), Scales: true})
	h.must(RegisterJob{Job: rolledJob("second", 2)})
	h.must(RegisterJob{Job: rolledJob("third", 2)})
	h.wantShop("0 [{a 0} {b 0}]")

	h.raise()
	h.applyShop(nil, rolledJob("third", 2), testJob("b", 2))
	h.wantShop("0 [{a 0} {b 0}]", "2 [{a 2} {b 0}]")
}
