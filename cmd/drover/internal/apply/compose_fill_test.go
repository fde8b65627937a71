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
