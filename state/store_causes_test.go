package state

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/state/cause"
)

// TestSecondWriterDependsOnCause checks when the writer on a down node gives up a shared volume.
func TestSecondWriterDependsOnCause(t *testing.T) {
	down := SetNodeStatus{Term: testTerm, Changes: []NodeStatusChange{{NodeID: "n1", Boot: 1, Status: NodeStatusDown}}}
	for name, c := range map[string]struct {
		level    int
		cmd      Command
		reworded string
		allowed  bool
	}{
		"lost":               {5, DeclareNodeLost{NodeID: "n1"}, "gone", true},
		"removed":            {5, RemoveNode{NodeID: "n1"}, "gone", true},
		"down":               {5, down, lostByOperator, false},
		"older row, lost":    {4, DeclareNodeLost{NodeID: "n1"}, "", true},
		"older row, removed": {4, RemoveNode{NodeID: "n1"}, "", true},
		"older row, down":    {4, down, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestStore(t)
			h.must(RaiseLevel{Term: testTerm, Level: c.level})
			shared := map[string]HostVolume{"pg": {Path: "/pg", Shared: true}}
			for _, id := range []string{"n1", "n2"} {
				h.nodeWith(id, func(n *Node) { n.Level, n.HostVolumes = MaxLevel, shared })
			}
			j := testJob("db", 2)
			group(j).Volumes = map[string]VolumeRequest{
				"v": {Name: "v", Type: VolumeTypeHost, Source: "pg", AccessMode: "multi-node-single-writer"},
			}
			group(j).Tasks[0].VolumeMounts = []VolumeMount{{Volume: "v", Destination: "/v"}}
			j = h.job(j)
			h.place(j, 0, "n1")

			h.must(c.cmd)
			n := *h.snap().Node("n1")
			if n.Status != NodeStatusDown || (n.StatusCause != "") != (c.level == 5) {
				t.Fatalf("node is %s with cause %q", n.Status, n.StatusCause)
			}
			if c.reworded != "" {
				h.snap().Node("n1").StatusDescription = c.reworded
			} else {
				h.raise()
			}

			if got := h.plan(record(j, []int{1}, []int{0}), "n2"); (got.Placed == 1) != c.allowed {
				t.Errorf("plan = %+v, want a second writer: %t", got, c.allowed)
			}
		})
	}
}

func TestReturningNodeLosesCause(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	h.must(DeclareNodeLost{NodeID: "n1"})
	h.node("n1")
	h.down("n1")
	if h.snap().Node("n1").declaredLost() {
		t.Error("a node that returned and failed again still counts as declared lost")
	}
}

func TestCausesOfStoppedJobsAndFencing(t *testing.T) {
	for _, level := range []int{4, 5} {
		h := newTestStore(t)
		h.must(RaiseLevel{Term: testTerm, Level: level})
		h.node("n1")
		id := h.place(h.job(singletonJob(true)), 0, "n1").ID
		h.must(FenceAllocs{Term: testTerm, AllocIDs: []string{id}})
		h.must(RegisterJob{Job: testJob("b", 1), Stopped: true})

		a, j := *h.snap().Alloc(id), *h.snap().Job("default", "b")
		if level == 5 {
			a.DesiredDescription, j.Reason = "reworded", "reworded"
		} else if a.DesiredCause != nil || j.Cause != "" {
			t.Errorf("level 4 stores the causes %v and %q", a.DesiredCause, j.Cause)
		}
		if a.StopCause().Code != cause.Fenced || !j.NeverStarted() {
			t.Errorf("level %d: StopCause = %v, NeverStarted = %t", level, a.StopCause(), j.NeverStarted())
		}
	}
}

func TestRestartClassification(t *testing.T) {
	for _, c := range []struct {
		cause            cause.Code
		message          string
		check, voluntary bool
	}{
		{cause.CheckFailing, "reworded", true, false},
		{cause.UserRequest, "reworded", false, true},
		{cause.InputChanged, `check "a".conf changed`, false, true},
		{cause.Other, "the exit code changed", false, false},
		{"", `check "a" failed 3 times in a row: it changed`, true, false},
		{"", "restart requested by a user", false, true},
		{"", "local/a.conf changed", false, true},
		{"", "restarting in 15s: it changed", false, false},
	} {
		check := TaskEvent{Type: TaskEventRestartSignaled, Cause: c.cause, Message: c.message}.CheckRestart()
		voluntary := TaskEvent{Type: TaskEventRestarting, Cause: c.cause, Message: c.message}.VoluntaryRestart()
		if check != c.check || voluntary != c.voluntary {
			t.Errorf("%+v: CheckRestart = %t, VoluntaryRestart = %t", c, check, voluntary)
		}
	}
}

func TestReportedCausesNeedLevel5(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 4})
	for _, task := range []TaskState{
		{RestartCause: cause.UserRequest}, {Events: []TaskEvent{{Cause: cause.Other}}},
		{Checks: []CheckState{{Cause: cause.ListensElsewhere}}},
	} {
		report := NodeReport{NodeID: "n1"}
		for i := range 2 {
			report.Allocs = append(report.Allocs,
				AllocReport{ID: AllocID([16]byte{}, i), Status: ClientRunning, Tasks: map[string]TaskState{"a": task}})
		}

		for _, r := range []NodeReport{report, report.Packed()} {
			for _, cmd := range []Report{{Nodes: []NodeReport{r}}, PackReports([]NodeReport{r}, 0)} {
				if err, _ := h.try(cmd).(error); !errors.Is(err, LevelError{Required: 5}) {
					t.Errorf("%+v: error = %v, want one that requires level 5", task, err)
				}
			}
		}
	}
}
