package apply

import (
	"archive/tar"
	"bytes"
	"testing"

	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

func TestPackForTheWriter(t *testing.T) {
	task := func(user string, readOnly bool) state.Task {
		return state.Task{User: user, VolumeMounts: []state.VolumeMount{{Volume: "v", ReadOnly: readOnly}}}
	}
	j := &state.Job{TaskGroups: []state.TaskGroup{{Volumes: map[string]state.VolumeRequest{"v": {Source: "up"}}}}}
	g := &j.TaskGroups[0]
	g.Tasks = []state.Task{task("7", true), task("0", false), task("app", false), task("1234:56", false)}

	var packed bytes.Buffer
	if err := pack(&packed, compose.Fill{Source: t.TempDir(), Path: "."}, writerOf(j, "up")); err != nil {
		t.Fatal(err)
	}
	if h, err := tar.NewReader(&packed).Next(); err != nil || h.Uid != 1234 || h.Gid != 56 {
		t.Errorf("got %+v, %v", h, err)
	}
	if owner := writerOf(j, "other"); owner != nil {
		t.Errorf("got %+v for a volume that is not mounted", owner)
	}
}
