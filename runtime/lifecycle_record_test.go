package runtime

import "testing"

// An allocation that was stopped before it arrived has such a record.
func TestRecordWithoutAJobMustStop(t *testing.T) {
	if new(record).stopReason() == nil {
		t.Error("the allocation should run, although it has no tasks")
	}
}
