package jobfile

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestFileOfAJobWithImageVolumesStaysEditable(t *testing.T) {
	stored := shop(t)
	g, label := &stored.Job.TaskGroups[0], state.ImageVolumePrefix+"db"
	g.Volumes = map[string]state.VolumeRequest{label: {Name: label, Source: "db", PerAlloc: true, Create: true}}
	g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: label, Destination: "/db"}}
	g.Update.Canary, g.Update.AutoPromote = 0, false

	if next := apply(t, stored, settings{Volume: "/db"}); next.Submission.Source != stored.Submission.Source {
		t.Errorf("a path that has a volume has changed the file:\n%s", next.Submission.Source)
	}

	next := apply(t, stored, settings{Volume: "/uploads"}).Job.TaskGroups[0]
	if len(next.Volumes) != 1 || next.Update.Canary != 0 {
		t.Errorf("got the volumes %v and %d canaries", next.Volumes, next.Update.Canary)
	}
}
