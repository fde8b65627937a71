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
		"but not enough": {func(p *state.PlanView) {
			p.Groups[1].Stop, p.Outcome = 1, &state.PlanOutcome{Unplaced: p.Explanation.Groups}
		}, running, true},
		"fits in the end": {func(p *state.PlanView) { p.Outcome = &state.PlanOutcome{} }, running, false},
	} {
		plan := &state.PlanView{
			Diff:        []state.DiffLine{{Path: "group.db.task.db.resources.memory"}},
			Groups:      []state.GroupPlan{{TaskGroup: "db", Unplaced: 1}, {TaskGroup: "web"}},
			Explanation: &state.Explanation{Groups: []state.GroupExplanation{{TaskGroup: "db", Unplaced: 1}}},
		}
		c.change(plan)

		volumes := volumeMap{"data": {Volume: &state.Volume{}}}
		err := volumes.checkPlaced(jobMounting("db data"), plan.Diff, unplacedGroups(plan, false), c.allocs)
		if advises := strings.Contains(fmt.Sprint(err), "volume move data --to NODE"); advises != c.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestNewDependencyOfARunningServiceMustFit(t *testing.T) {
	j := jobMounting("web", "cache")
	j.TaskGroups[0].DependsOn = []state.Dependency{{Group: "cache", Condition: state.DependsStarted, Ordered: true}}

	err := volumeMap{}.checkPlaced(j, []state.DiffLine{{Path: "group.web.count"}, {Path: "group.cache"}},
		[]state.GroupExplanation{{TaskGroup: "cache"}},
		[]api.AllocListItem{{TaskGroup: "web", ClientStatus: state.ClientRunning}})
	if !strings.Contains(fmt.Sprint(err), "cache, which the running service web needs") {
		t.Errorf("got %v", err)
	}
}

func TestMovesThatLoseSomethingAreNamed(t *testing.T) {
	j := jobMounting("web", "queue", "worker")
	j.TaskGroups[0].Networks = []state.Network{{ReservedPorts: []state.Port{{Value: 80}}}}

	var out strings.Builder
	warnOfMoves(&out, j, &state.PlanView{Outcome: &state.PlanOutcome{Moves: []state.PlannedMove{
		{TaskGroup: "web", From: "m1"}, {TaskGroup: "queue", From: "m1", ImageVolumes: true}, {TaskGroup: "worker"},
	}}})
	want := `Warning: service "web" has to leave node m1, so its ports get another address.
Warning: service "queue" has to leave node m1, so the data in its image's VOLUME is lost.
`
	if out.String() != want {
		t.Errorf("got %q", out.String())
	}
}
