package state

import "testing"

// TestJobIsHashedOnce checks that a job takes the hash of its version only if they are equal.
func TestJobIsHashedOnce(t *testing.T) {
	for stop, want := range map[bool]int{false: 0, true: 1} {
		h := newTestStore(t)
		j := *h.job(testJob("web", 1))
		x := &tx{next: h.snap().clone(), index: h.index + 1}
		hashed := 0
		jobRows(x.next).hash = func(j *Job) uint64 { hashed++; return j.hash() }

		j.Rollout, j.Stop = &Rollout{Status: RolloutSuccessful}, stop
		x.saveRollout(&j)
		x.putJob(&j)
		if hashed != want || j.ModifyIndex != x.index || jobRows(x.next).sum() != j.hash() {
			t.Errorf("stop=%t: hashed %d times to %x, want %d times to %x", stop, hashed, jobRows(x.next).sum(), want,
				j.hash())
		}
	}
}
