package sched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

func TestLowDiskNamesOnlyVisibleJobs(t *testing.T) {
	w := newHealthWorld(t, 1)
	w.allHealthy()
	id := w.latest("web.web[0]").ID
	users := []condition.DiskUser{{AllocID: "collected"}, {AllocID: id, Amount: "12 GiB"}}
	low := []state.Condition{{Code: state.ConditionDiskSpaceLow, Subject: condition.DiskSubject("/data", users)}}
	w.node("n1", func(n *state.Node) { n.Conditions = low })

	cluster := state.ClusterHealth{Leader: "n1", Conditions: map[string][]state.Condition{"n1": low}}
	for _, visible := range []bool{true, false} {
		o := Overview(w.snap(), cluster, func(string) bool { return visible }, w.now)
		text := fmt.Sprint(o.Problems, o.Cluster)
		for _, part := range []string{"default/web uses 12 GiB", "alloc fs ls", "alloc stop", id[:8]} {
			if strings.Contains(text, part) != visible {
				t.Errorf("visible = %t, looking for %q in %s", visible, part, text)
			}
		}
	}
}

func TestLowDiskCausesNoPreemption(t *testing.T) {
	for _, code := range []state.ConditionCode{state.ConditionDiskSpaceLow, state.ConditionAccessLogFailing} {
		w := newHealthWorld(t, 1)
		w.allHealthy()
		w.node("n1", func(n *state.Node) { n.Resources.DiskMB, n.Conditions = 400, []state.Condition{{Code: code}} })

		w.register(job("log", func(j *state.Job) { j.Type, j.Priority = state.JobTypeSystem, 90 }))
		w.converge()
		if stays := w.latest("web.web[0]").IsToRun(); stays != (code == state.ConditionDiskSpaceLow) {
			t.Errorf("with %s: stays = %t", code, stays)
		}
	}
}

func TestAbandonedStickyDiskLeavesAFullNode(t *testing.T) {
	w := newHealthWorld(t, 1, func(j *state.Job) {
		j.TaskGroups[0].EphemeralDisk.Sticky, j.TaskGroups[0].EphemeralDisk.Migrate = true, true
	})
	w.allHealthy()
	old := w.latest("web.web[0]")
	w.task(old, state.HealthUnhealthy, state.TaskState{State: state.TaskDead, Failed: true, StartedAt: 1})
	wantCollected := func(want bool, diskMB int, user string) {
		t.Helper()
		w.node("n1", func(n *state.Node) {
			n.Resources.DiskMB, n.Conditions = diskMB, []state.Condition{
				{Code: state.ConditionDiskFailing}, {Code: state.ConditionDiskSpaceLow, Subject: "/data\n" + user},
			}
		})
		if cmds, _ := Garbage(w.snap(), w.now); (len(cmds) > 0) != want {
			t.Errorf("got %+v, want collected = %t", cmds, want)
		}
	}

	wantCollected(false, 0, old.ID)
	w.node("n2")
	w.wait(time.Minute)
	w.converge()
	wantCollected(false, 0, old.ID) // the replacement may still copy it

	w.task(w.latest("web.web[0]"), state.HealthHealthy, state.TaskState{State: state.TaskRunning, StartedAt: 2})
	wantCollected(false, 100, old.ID)
	wantCollected(false, 0, "larger\n"+old.ID)
	wantCollected(true, 0, old.ID)

	w.status("n1", state.NodeStatusDown)
	w.wait(time.Second)
	w.status("n1", state.NodeStatusReady)
	wantCollected(false, 0, old.ID) // it may not have been migrated
}
