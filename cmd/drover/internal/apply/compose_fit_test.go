package apply

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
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
	volumes := volumeMap{"data": on("m1"), "logs": on("m1"), "media": on("m2"), "a.copy/site": on("m2")}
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

	err := volumes.checkSplit(apart, jobMounting("db data dumps", "app a.copy/site dumps"))
	if !strings.HasSuffix(fmt.Sprint(err), "volume move a.copy/site --to m1") {
		t.Errorf("got %v, want the advice to move the copy", err)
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
	warnOfMoves(&cli.App{Err: &out}, j, &state.PlanView{Outcome: &state.PlanOutcome{Moves: []state.PlannedMove{
		{TaskGroup: "web", From: "m1"}, {TaskGroup: "queue", From: "m1", ImageVolumes: true}, {TaskGroup: "worker"},
	}}})
	want := `Warning: service "web" has to leave node m1, so its ports get another address.
Warning: service "queue" has to leave node m1, so the data in its image's VOLUME is lost.
`
	if out.String() != want {
		t.Errorf("got %q", out.String())
	}
}

func TestServicesThatFitNowhereAreNamed(t *testing.T) {
	j := jobMounting("web", "migrate", "cache")
	j.TaskGroups[0].DependsOn = []state.Dependency{{Group: "migrate", Condition: state.DependsCompleted}}
	j.TaskGroups[1].Tasks = []state.Task{{RestartPolicy: state.RestartPolicy{OnFailure: true}}}
	plan := &state.PlanView{
		Groups:      []state.GroupPlan{{TaskGroup: "migrate", Unplaced: 1}},
		Explanation: &state.Explanation{Groups: []state.GroupExplanation{{TaskGroup: "migrate", Unplaced: 1}}},
		Outcome:     &state.PlanOutcome{Unplaced: []state.GroupExplanation{{TaskGroup: "web"}}},
	}

	var out strings.Builder
	warnOfUnplaced(&cli.App{Err: &out}, j, plan, false)
	if !strings.Contains(out.String(), `"migrate" fits on no`) || !strings.Contains(out.String(), `"web" fits on no`) {
		t.Errorf("got %q", out.String())
	}

	plan.Outcome.Unplaced = append(plan.Outcome.Unplaced, plan.Explanation.Groups...)
	if later := unplacedLater(j, plan).Groups; len(later) != 1 || later[0].TaskGroup != "web" {
		t.Errorf("got %+v, want only the group that the first step does not show", later)
	}
}

func TestStartFirstThatLosesImageVolumesIsNamed(t *testing.T) {
	j, plan := jobMounting("queue", "plain", "unchanged", "stops"), &api.JobPlanResponse{}
	var allocs []api.AllocListItem
	for i := range j.TaskGroups {
		g, reported := &j.TaskGroups[i], state.ImageVolumesKept
		if g.Name == "plain" {
			reported = state.ImageVolumesNone
		}
		if g.Name != "stops" {
			g.Update.MaxSurge = new(1)
		}
		if g.Name != "unchanged" {
			plan.Diff = append(plan.Diff, state.DiffLine{Path: "group." + g.Name + ".task"})
			plan.Groups = append(plan.Groups, state.GroupPlan{TaskGroup: g.Name, Replace: 1})
		}
		allocs = append(allocs, api.AllocListItem{TaskGroup: g.Name, ClientStatus: state.ClientRunning,
			TaskStates: map[string]state.TaskState{g.Name: {ImageVolumes: reported}}})
	}

	var out strings.Builder
	warnOfStartFirst(&cli.App{Err: &out}, j, plan, allocs)
	if strings.Count(out.String(), "Warning") != 1 || !strings.Contains(out.String(), `"queue"`) {
		t.Errorf("got %q", out.String())
	}
}

func TestMoveThatLosesSomethingNeedsConsent(t *testing.T) {
	running := []api.AllocListItem{{TaskGroup: "queue", ClientStatus: state.ClientRunning}}
	for name, change := range map[string]func(*applyOptions, *state.PlanView){
		"side effect": func(*applyOptions, *state.PlanView) {},
		"yes":         func(o *applyOptions, _ *state.PlanView) { o.yes = true },
		"allowed":     func(o *applyOptions, _ *state.PlanView) { o.mayMove = true },
		"no data":     func(_ *applyOptions, p *state.PlanView) { p.Outcome.Moves[0].ImageVolumes = false },
		"port": func(o *applyOptions, p *state.PlanView) {
			p.Outcome.Moves[0].ImageVolumes = false
			o.projectJob.TaskGroups[0].Networks = []state.Network{{ReservedPorts: []state.Port{{Value: 80}}}}
		},
		"drain":      func(_ *applyOptions, p *state.PlanView) { p.Diff = nil },
		"constraint": func(o *applyOptions, _ *state.PlanView) { o.projectJob = tiedTo(o.projectJob, "shared", "b") },
	} {
		o := &applyOptions{storedProject: jobMounting("queue"), projectJob: jobMounting("queue shared")}
		plan := &state.PlanView{
			Diff:    []state.DiffLine{{Path: "group.queue.volume.shared"}},
			Outcome: &state.PlanOutcome{Moves: []state.PlannedMove{{TaskGroup: "queue", ImageVolumes: true}}},
		}
		change(o, plan)

		isRefused := slices.Contains([]string{"side effect", "yes", "port"}, name)
		if err := o.checkMoves(plan, running); (err != nil) != isRefused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestServiceOnDrainingNodeMovesAnyway(t *testing.T) {
	allocs := []api.AllocListItem{{NodeID: "a"}, {NodeID: "b"}}
	got := withoutLeaving(allocs, []api.NodeListItem{{ID: "a", Drain: true}, {ID: "b"}})
	if len(got) != 1 || got[0].NodeID != "b" {
		t.Errorf("got %+v, want the allocation on b", got)
	}
}

func TestCopyStaysWithItsServicesOnlyIfTheyFit(t *testing.T) {
	j := jobMounting("web shop.copy/site", "docs shop.copy/docs")
	var allocs []api.AllocListItem
	for _, g := range j.TaskGroups {
		allocs = append(allocs, api.AllocListItem{
			TaskGroup: g.Name, NodeID: "a", DesiredStatus: state.DesiredRun, ClientStatus: state.ClientRunning,
		})
	}

	nodes, plan, err := planCopies(j, allocs, func(trial *state.Job) (*api.JobPlanResponse, error) {
		p := &api.JobPlanResponse{}
		p.NewVolumes, p.Outcome = map[string]string{"shop.copy/site": "b", "shop.copy/docs": "b"}, &state.PlanOutcome{}
		if len(trial.Group("web").Constraints) > 0 {
			p.Outcome.Unplaced = []state.GroupExplanation{{TaskGroup: "web"}}
		}
		return p, nil
	})
	if err != nil || fmt.Sprint(nodes) != "map[shop.copy/docs:a]" || len(plan.Outcome.Unplaced) > 0 {
		t.Errorf("got %v, %+v, %v", nodes, plan, err)
	}
	if len(j.Group("docs").Constraints) > 0 {
		t.Error("the job was changed")
	}
}
