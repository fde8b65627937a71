package prereq

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestKillTimeout(t *testing.T) {
	snap := cluster(t, func(n *state.Node) { n.Attributes[state.AttrMaxKillTimeout] = "30s" })
	var jobs []*state.Job
	for id, timeout := range map[string]time.Duration{"a": 30 * time.Second, "b": time.Hour, "c": time.Minute} {
		j := job(t, id, "", "", "")
		j.TaskGroups[0].Tasks[0].KillTimeout = timeout
		jobs = append(jobs, j)
	}

	list := check(snap, jobs...)
	if len(list) != 1 || list[0].Kind != "kill timeout" || len(list[0].Jobs) != 2 ||
		loadConfig(t, list).Client.MaxKillTimeout != time.Hour {
		t.Errorf("got %+v", list)
	}
	if list := check(cluster(t, nil), jobs...); len(list) > 0 {
		t.Errorf("nodes that report no limit: got %+v", list)
	}
}
