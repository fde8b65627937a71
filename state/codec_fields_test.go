package state

import (
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/drover-io/drover/internal/testing/vary"
)

// throughLog returns the command that servers apply when the leader proposes cmd.
func throughLog[C Command](t *rapid.T, cmd C) C {
	data, err := EncodeCompact(cmd)
	if err != nil {
		t.Fatal(err)
	}
	decoded, err := Decode(data)
	if err != nil {
		t.Fatal(err)
	}
	return decoded.(C)
}

func TestColumnarPlanKeepsEveryField(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed := [16]byte{1}
		plan := vary.Some(t, ApplyPlan{
			Nodes:   []NodeRef{{ID: AllocID(seed, 0), Generation: 7}, {ID: AllocID(seed, 1), Generation: 3}},
			Records: []PlanRecord{{Index: []int{0, 1, 2, -1}, Node: []int{0, 1, 1, -1}}},
		}, "Columns")

		for _, v := range vary.Each(t, plan, "Columns") {
			if got := throughLog(t, v.Value); !reflect.DeepEqual(got, v.Value) {
				t.Fatalf("field %s (-proposed +applied):\n%s", v.Field, cmp.Diff(v.Value, got))
			}
		}
	})
}

// Two of the three allocations are alike, so that they share a run, and the third differs from them in one field.
func TestColumnarReportKeepsEveryField(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		alloc := vary.Some(t, AllocReport{Status: ClientRunning, Tasks: map[string]TaskState{"key": {}}}, "ID")
		report := NodeReport{NodeID: "n1"}
		for i := range 3 {
			alloc.ID = AllocID([16]byte{1}, i)
			report.Allocs = append(report.Allocs, alloc)
		}

		for _, v := range vary.Each(t, report, "Runs") {
			entry := throughLog(t, PackReports([]NodeReport{v.Value.Packed()}, 7))
			got, want := entry.Nodes[0], v.Value
			got.Runs = entry.Runs
			got = got.Unpacked()

			got.Allocs, want.Allocs = sortedReports(got.Allocs), sortedReports(want.Allocs)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("field %s (-reported +applied):\n%s", v.Field, cmp.Diff(want, got))
			}
		}
	})
}

func TestColumnarSnapshotKeepsEveryField(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := vary.Some(t, &Alloc{ID: lowestID, Name: "web.g[0]", AllocNode: &AllocNode{},
			AllocGroup: &AllocGroup{JobID: "web", TaskGroup: "g"}}, "ID")

		for _, v := range vary.Each(t, base, "ID") {
			row := v.Value
			if !fitsColumns(base) || !fitsColumns(row) || !sameOutsideColumns(base, row) {
				continue // it is saved as a whole row
			}

			w := allocWriter{nodes: map[AllocNode]int{}, last: base}
			w.add(row)
			w.columns.IDs = w.ids.String()
			if got := w.columns.rows(base, []*AllocNode{&w.columns.Nodes[0]})[0]; !reflect.DeepEqual(got, row) {
				t.Fatalf("field %s (-saved +restored):\n%s", v.Field, cmp.Diff(row, got))
			}
		}
	})
}
