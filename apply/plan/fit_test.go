package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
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

func causeOf(err error) (c cause.Code) {
	if e, ok := errors.AsType[*api.Error](err); ok {
		c = e.Cause
	}
	return c
}

func runningOn(node, group string) *state.Alloc {
	return &state.Alloc{
		AllocGroup: &state.AllocGroup{TaskGroup: group}, AllocNode: &state.AllocNode{NodeID: node},
		DesiredStatus: state.DesiredRun,
	}
}

func TestVolumesOnTwoNodesCannotBeConnected(t *testing.T) {
	on := func(node string) localVolume { return localVolume{node: node} }
	volumes := volumeMap{"data": on("m1"), "logs": on("m1"), "media": on("m2"), "shop.copy/site": on("m2")}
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
		err := Project{old: c.stored, job: c.next, volumes: volumes}.CheckSplit()
		advises := strings.HasSuffix(fmt.Sprint(err), "drover job stop shop\n    drover volume move media --to m1")
		if (causeOf(err) == cause.DoesNotFit) != c.refused || advises != c.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}

	withCopy := jobMounting("db data dumps", "app shop.copy/site dumps")
	err := Project{old: apart, job: withCopy, volumes: volumes}.CheckSplit()
	if !strings.HasSuffix(fmt.Sprint(err), "volume move shop.copy/site --to m1") {
		t.Errorf("got %v, want the advice to move the copy", err)
	}
}

func TestOnlyAnEditThatLeavesNoNodeIsRefused(t *testing.T) {
	running := map[string]bool{"db": true}
	for name, c := range map[string]struct {
		change  func(*state.PlanView)
		settled map[string]bool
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

		p := Project{job: jobMounting("db data"), settled: c.settled, volumes: volumeMap{"data": {node: "m1"}}}
		_, err := p.Check(plan, api.Allow{Moves: true})
		if advises := strings.Contains(fmt.Sprint(err), "volume move data --to NODE"); advises != c.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestNewDependencyOfARunningServiceMustFit(t *testing.T) {
	j := jobMounting("web", "cache")
	j.TaskGroups[0].DependsOn = []state.Dependency{{Group: "cache", Condition: state.DependsStarted, Ordered: true}}

	err := Project{job: j, settled: map[string]bool{"web": true}}.checkPlaced(&state.PlanView{
		Diff:    []state.DiffLine{{Path: "group.web.count"}, {Path: "group.cache"}},
		Outcome: &state.PlanOutcome{Unplaced: []state.GroupExplanation{{TaskGroup: "cache"}}},
	})
	const want = "cache, which the running service web needs"
	if causeOf(err) != cause.DoesNotFit || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v", err)
	}
}

func TestMovesThatLoseSomethingAreNamed(t *testing.T) {
	j := jobMounting("web", "queue", "worker")
	j.TaskGroups[0].Networks = []state.Network{{ReservedPorts: []state.Port{{Value: 80}}}}

	got, err := Project{job: j}.Check(&state.PlanView{Outcome: &state.PlanOutcome{Moves: []state.PlannedMove{
		{TaskGroup: "web", From: "m1"}, {TaskGroup: "queue", From: "m1", ImageVolumes: true}, {TaskGroup: "worker"},
	}}}, api.Allow{})
	want := []string{
		`service "web" has to leave node m1, so its ports get another address.`,
		`service "queue" has to leave node m1, so the data in its image's VOLUME is lost.`,
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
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

	got := fmt.Sprint(Project{job: j}.Waiting(plan))
	if !strings.Contains(got, `"migrate" fits on no`) || !strings.Contains(got, `"web" fits on no`) {
		t.Errorf("got %q", got)
	}
}

func TestStartFirstThatLosesImageVolumesIsNamed(t *testing.T) {
	j, plan := jobMounting("queue", "plain", "unchanged", "stops"), &state.PlanView{}
	var allocs []*state.Alloc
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
		a := runningOn("a", g.Name)
		a.TaskStates = state.MakeTaskStates(map[string]state.TaskState{g.Name: {ImageVolumes: reported}})
		allocs = append(allocs, a)
	}

	got, err := Project{job: j, running: allocs}.Check(plan, api.Allow{})
	if err != nil || len(got) != 1 || !strings.Contains(got[0], `"queue"`) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestMoveThatLosesSomethingNeedsConsent(t *testing.T) {
	for name, change := range map[string]func(*Project, *state.PlanView){
		"side effect": func(*Project, *state.PlanView) {},
		"allowed":     func(*Project, *state.PlanView) {},
		"no data":     func(_ *Project, v *state.PlanView) { v.Outcome.Moves[0].ImageVolumes = false },
		"port": func(p *Project, v *state.PlanView) {
			v.Outcome.Moves[0].ImageVolumes = false
			p.job.TaskGroups[0].Networks = []state.Network{{ReservedPorts: []state.Port{{Value: 80}}}}
		},
		"not edited": func(_ *Project, v *state.PlanView) { v.Diff = nil },
		"drain":      func(p *Project, _ *state.PlanView) { p.settled = nil },
		"constraint": func(p *Project, _ *state.PlanView) { p.job = tiedTo(p.job, []string{"queue"}, "b") },
	} {
		p := Project{old: jobMounting("queue"), job: jobMounting("queue shared")}
		p.settled = map[string]bool{"queue": true}
		view := &state.PlanView{
			Diff:    []state.DiffLine{{Path: "group.queue.volume.shared"}},
			Outcome: &state.PlanOutcome{Moves: []state.PlannedMove{{TaskGroup: "queue", ImageVolumes: true}}},
		}
		change(&p, view)

		_, err := p.Check(view, api.Allow{Moves: name == "allowed", Removals: true})
		if isRefused := name == "side effect" || name == "port"; (causeOf(err) == cause.Moves) != isRefused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestNewVolumeStaysWithItsServicesOnlyIfTheyFit(t *testing.T) {
	j := jobMounting("web site", "docs pages uploads", "api code", "new seed")
	p := Project{job: j, running: []*state.Alloc{
		runningOn("a", "web"), runningOn("a", "docs"), runningOn("a", "api"), runningOn("c", "api"),
	}}
	schedule := func(trial *state.Job) (*state.PlanView, error) {
		v := &state.PlanView{Outcome: &state.PlanOutcome{}}
		v.NewVolumes = map[string]string{"site": "b", "pages": "b", "uploads": "b", "code": "b", "seed": "b"}
		if len(trial.Group("web").Constraints) > 0 {
			v.Outcome.Unplaced = []state.GroupExplanation{{TaskGroup: "web"}}
		}
		return v, nil
	}

	first, _ := schedule(j)
	nodes, view, err := p.PlaceVolumes(first, schedule)
	if err != nil || fmt.Sprint(nodes) != "map[code:b pages:a seed:b site:b uploads:a]" || len(p.unplaced(view)) > 0 {
		t.Errorf("got %v, %+v, %v", nodes, view, err)
	}
	if len(j.Group("docs").Constraints) > 0 {
		t.Error("the job was changed")
	}
}
