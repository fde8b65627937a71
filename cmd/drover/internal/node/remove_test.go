package node

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestRemovalPlanSaysThatADrainMovesPoolVolumes(t *testing.T) {
	p := &api.RemovalPlan{Volumes: []api.RemovalVolume{{Name: "pg", Namespace: "default", Type: api.VolumeTypePool}}}
	for _, drains := range []bool{true, false} {
		text := strings.Join(volumeLines(p, drains), "\n")
		if !strings.Contains(text, "pg (namespace default)") || strings.Contains(text, "The drain moves") != drains ||
			strings.Contains(text, "cannot run") == drains {
			t.Errorf("with a drain: %t; got %q", drains, text)
		}
	}
}

func TestRemoveListsLogins(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	logins := []api.RegistryLoginView{{Namespace: "shop", Host: "ghcr.io", Username: "ci"}}
	writeExposed(&out, &api.RemovalPlan{Logins: logins, HiddenLogins: 2})
	for _, want := range []string{"3 registry logins", "ci at ghcr.io (namespace shop)", "2 that you are not"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("missing %q in:\n%s", want, out.String())
		}
	}
}
