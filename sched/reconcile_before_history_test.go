package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/locality"
)

func TestRestoreRepeatsNoBefore(t *testing.T) {
	w := newMigratingWorld(t)
	backup, a := w.snap(), w.command()

	for _, ended := range []bool{false, true} {
		if ended {
			w.exit(0)
		}
		s, err := w.snap().Adopt(backup, 9)
		if err != nil {
			t.Fatal(err)
		}

		job, alloc := s.Job("default", a.JobID).Stop, s.Alloc(a.ID).TerminalDesired()
		if job != ended || alloc != ended {
			t.Errorf("the command has ended: %t, its job is stopped: %t, its allocation: %t", ended, job, alloc)
		}
	}
}

func TestDataOfBeforeIsFoundAfterCollection(t *testing.T) {
	w := newBeforeWorld(t, func(_ *state.Job, g *state.TaskGroup) {
		g.Count = 0
		g.Volumes = map[string]state.VolumeRequest{"data": {Name: "data", Type: "host", Source: "data"}}
		g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "data", Destination: "/data"}}
	})
	w.node("n3", func(n *state.Node) { n.HostVolumes = map[string]state.HostVolume{"data": {Path: "/data"}} })
	w.settle()
	collect := func() {
		for _, cmd := range GarbageNow(w.snap(), w.now) {
			w.must(cmd)
		}
	}

	w.exit(0)
	collect()
	for _, replaces := range [][]string{nil, {"without-data"}} {
		j := *w.web()
		j.Replaces = replaces
		if n := locality.Volumes(w.snap(), &j, &j.TaskGroups[0])[0].Node; n == nil || n.ID != "n3" {
			t.Errorf("a job that replaces %v finds its data on %v, want n3", replaces, n)
		}
	}

	w.scale(1)
	w.want(1, "v1")
	collect()
	w.want(0, "v1")
}
