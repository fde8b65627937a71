package manifest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// jobMounting returns a job with a group for each argument, such as "db data dumps" for db with two volumes.
func jobMounting(groups ...string) *state.Job {
	j := &state.Job{Namespace: state.NamespaceDefault, ID: "shop"}
	for _, text := range groups {
		words := strings.Fields(text)
		g := state.TaskGroup{Name: words[0], Count: 1, Volumes: map[string]state.VolumeRequest{}}
		for _, name := range words[1:] {
			g.Volumes[name] = state.VolumeRequest{Source: name, Create: name != "share"}
		}
		j.TaskGroups = append(j.TaskGroups, g)
	}
	return j
}

func TestVolumesOnTwoNodesCannotBeConnected(t *testing.T) {
	on := func(node string) *api.VolumeView { return &api.VolumeView{Volume: &state.Volume{}, NodeName: node} }
	volumes := volumeMap{"data": on("m1"), "logs": on("m1"), "media": on("m2")}
	apart, joined := jobMounting("db data", "app media"), jobMounting("db data dumps", "app media dumps")

	for name, c := range map[string]struct {
		stored, next *state.Job
		refused      bool
	}{
		"new shared volume": {apart, joined, true},
		"new service":       {apart, jobMounting("db data", "app media", "backup data media"), true},
		"same node":         {apart, jobMounting("db data logs", "app media"), false},
		"network share":     {apart, jobMounting("db data share", "app media share"), false},
		"already connected": {joined, joined, false},
	} {
		err := volumes.checkSplit(c.stored, c.next)
		advises := strings.HasSuffix(fmt.Sprint(err), "drover job stop shop\n    drover volume move media --to m1")
		if (err != nil) != c.refused || advises != c.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestOnlyAnEditThatLeavesNoNodeIsRefused(t *testing.T) {
	running := []api.AllocListItem{{TaskGroup: "db", ClientStatus: state.ClientRunning}}
	for name, c := range map[string]struct {
		change  func(*state.PlanView)
		allocs  []api.AllocListItem
		refused bool
	}{
		"too large":         {func(*state.PlanView) {}, running, true},
		"not running":       {func(*state.PlanView) {}, nil, false},
		"more replicas":     {func(p *state.PlanView) { p.Groups[0].Ignore = 1 }, running, false},
		"another is edited": {func(p *state.PlanView) { p.Diff[0].Path = "group.web.count" }, running, false},
		"another releases":  {func(p *state.PlanView) { p.Groups[1].Stop = 1 }, running, false},
	} {
		plan := &state.PlanView{
			Diff:        []state.DiffLine{{Path: "group.db.task.db.resources.memory"}},
			Groups:      []state.GroupPlan{{TaskGroup: "db", Unplaced: 1}, {TaskGroup: "web"}},
			Explanation: &state.Explanation{Groups: []state.GroupExplanation{{TaskGroup: "db", Unplaced: 1}}},
		}
		c.change(plan)

		err := volumeMap{"data": {Volume: &state.Volume{}}}.checkPlaced(jobMounting("db data"), plan, c.allocs)
		if advises := strings.Contains(fmt.Sprint(err), "volume move data --to NODE"); advises != c.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
