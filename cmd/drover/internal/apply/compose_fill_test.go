package apply

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func TestOnlyWrittenVolumesAreMissed(t *testing.T) {
	stored := jobMounting("web site uploads")
	stored.TaskGroups[0].Tasks = []state.Task{{
		VolumeMounts: []state.VolumeMount{{Volume: "site", ReadOnly: true}, {Volume: "uploads"}},
	}}

	var out strings.Builder
	warnOfDroppedVolumes(&cli.App{Err: &out}, stored, jobMounting("web"))
	if strings.Contains(out.String(), "site") || !strings.Contains(out.String(), "uploads") {
		t.Errorf("got %q", out.String())
	}
}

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
