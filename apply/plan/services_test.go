package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// version returns a job with a task for each argument, such as "main web nginx:1" for a group, a task and an image.
func version(number uint64, tasks ...string) *state.Job {
	j := &state.Job{ID: "shop", Version: number}
	for _, text := range tasks {
		words := strings.Fields(text)
		if j.Group(words[0]) == nil {
			j.TaskGroups = append(j.TaskGroups, state.TaskGroup{Name: words[0], Count: 1})
		}
		g := j.Group(words[0])
		config := map[string]any{"image": words[2]}
		g.Tasks = append(g.Tasks, state.Task{Name: words[1], Driver: "docker", Config: config})
	}
	return j
}

func TestServices(t *testing.T) {
	old := version(0, "db db pg:1", "web web app:1")
	stopped := new(*old)
	stopped.Stop = true

	for name, c := range map[string]struct {
		old, next *state.Job
		want      string
	}{
		"new":       {nil, old, "create db, create web"},
		"unchanged": {old, old, "keep db, keep web"},
		"image":     {old, version(1, "db db pg:1", "web web app:2"), "keep db, update web app:1"},
		"renamed":   {old, version(1, "db db pg:1", "app app app:1"), "keep db, create app, remove web"},
		"one group": {old, version(1, "all db pg:1", "all web app:1"), "update db, update web"},
		"pruned":    {old, nil, "remove db, remove web"},
		"started":   {stopped, version(1, "db db pg:1"), "create db"},
		"namesakes": {version(0, "a app x:1", "b app x:1"), version(1, "a app x:1"), "keep app, remove app"},
	} {
		var got []string
		for _, s := range Services(c.old, c.next) {
			got = append(got, strings.TrimSpace(fmt.Sprint(s.Action, " ", s.Name, " ", s.PreviousImage)))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %s", name, got, c.want)
		}
	}
}

func TestVolumes(t *testing.T) {
	c := statetest.New(t)
	c.AddVolume("seed").Unfilled = true
	stored := c.AddJob("shop", "data", "old", "seed")
	snap := c.Snapshot()

	var got []string
	for _, v := range Volumes(snap, jobMounting("web data new seed"), map[string]string{"new": "b"}) {
		got = append(got, fmt.Sprint(v.Name, " ", v.Action, " ", v.NodeID, " ", v.Unfilled))
	}
	want := []string{"data keep  false", "new create b false", "old remove  false", "seed keep  true"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := Filled(snap, stored); !slices.Equal(got, []string{"data"}) {
		t.Errorf("got the filled volumes %q, want only data", got)
	}
}

func TestOnlyAServiceThatWouldStayIsSettled(t *testing.T) {
	statetest.Check(t, statetest.Running, func(c *statetest.Cluster) bool {
		return NewProject(c.Snapshot(), c.Job, false).settled["main"]
	}, statetest.Cases[bool]{
		true: {"running": nil},
		false: {
			"exited":   statetest.Exited,
			"draining": func(c *statetest.Cluster) { c.Node("a").Drain = &state.Drain{} },
			"stopped":  func(c *statetest.Cluster) { c.Job.Stop = true },
		},
	})
}

func TestLocalVolumesHaveTheirNodes(t *testing.T) {
	got := localVolumes(statetest.New(t).Snapshot(), jobMounting("web data new"))
	if len(got) != 1 || got["data"] != (localVolume{node: "a", inPool: true}) {
		t.Errorf("got %+v", got)
	}
}

func TestOnlyOldCopiesThatNoVersionMountsAreUnused(t *testing.T) {
	c := statetest.New(t)
	c.AddVolume("other.copy/old")
	c.AddVolume("shop.copy/mounted")
	c.AddVolume("shop.copy/newer").CreateIndex = 9
	c.AddVolume("shop.copy/old")
	j := c.AddJob("shop", "shop.copy/mounted")
	j.JobModifyIndex = 5

	if got := UnusedCopies(c.Snapshot(), j); len(got) != 1 || got[0].Name != "shop.copy/old" {
		t.Errorf("got %+v", got)
	}
}
