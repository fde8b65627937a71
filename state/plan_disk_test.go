package state

import (
	"testing"

	"github.com/drover-io/drover/state/feature"
)

func TestReplacementInheritsDiskReservation(t *testing.T) {
	for name, tt := range map[string]struct {
		level, index, placed int
		job                  string
		disk                 EphemeralDisk
	}{
		"keeps data":  {feature.NodeDisk, 0, 1, "a", EphemeralDisk{SizeMB: 500, Sticky: true}},
		"lower level": {feature.NodeDisk - 1, 0, 0, "a", EphemeralDisk{SizeMB: 500, Sticky: true}},
		"other index": {feature.NodeDisk, 1, 0, "a", EphemeralDisk{SizeMB: 500, Sticky: true}},
		"other job":   {feature.NodeDisk, 0, 0, "b", EphemeralDisk{SizeMB: 500, Sticky: true}},
		"larger":      {feature.NodeDisk, 0, 0, "a", EphemeralDisk{SizeMB: 501, Sticky: true}},
		"nominal":     {feature.NodeDisk, 0, 1, "a", EphemeralDisk{SizeMB: DefaultDiskMB}},
		"stateless":   {feature.NodeDisk, 0, 0, "a", EphemeralDisk{SizeMB: 500}},
	} {
		h := newTestStore(t)
		h.must(RaiseLevel{Term: testTerm, Level: tt.level})
		h.nodeWith("n1", func(n *Node) { n.Level = tt.level })
		old := testJob("a", 2)
		old.TaskGroups[0].EphemeralDisk.SizeMB = 500
		h.report(h.place(h.job(old), 0, "n1"), 1, ClientFailed)
		h.nodeWith("n1", func(n *Node) { n.Level, n.Resources.DiskMB = tt.level, 100 })

		next := testJob(tt.job, 2)
		next.TaskGroups[0].EphemeralDisk = tt.disk
		if got := h.plan(record(h.job(next), []int{tt.index}, []int{0}), "n1"); got.Placed != tt.placed {
			t.Errorf("%s: got %+v, want %d placed", name, got, tt.placed)
		}
	}
}
