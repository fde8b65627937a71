package apiserver

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestNamespaceManagesImagesThatOthersImportedForIt(t *testing.T) {
	const own, ofPrivileged = "drover.local/default/own:1", "drover.local/default/admin:1"
	runSecure(t, func(t *testing.T, h *testCluster) {
		c := h.callWith("image.remove", h.policies("developer")...)
		for name, tt := range map[string]struct {
			names, namespaces []string
			replace, remove   bool
		}{
			"its own":                  {[]string{own}, []string{"default"}, true, true},
			"before finalizing":        {[]string{own}, nil, true, true},
			"also given to another":    {[]string{own}, []string{"bank", "default"}, true, false},
			"also has a public name":   {[]string{own, "docker.io/library/app:1"}, nil, true, false},
			"only has a public name":   {[]string{"docker.io/library/app:1"}, nil, false, false},
			"a privileged job runs it": {[]string{ofPrivileged}, []string{"default"}, false, false},
		} {
			img := &state.Image{Digest: fmt.Sprintf("sha256:%064d", 1), Names: tt.names, Namespaces: tt.namespaces,
				Private: tt.namespaces != nil}
			cluster := statetest.New(t, statetest.Row(img)) // its job uses the host network
			task := &cluster.Job.TaskGroups[0].Tasks[0]
			task.Driver, task.Config = "docker", map[string]any{"image": ofPrivileged}
			snap := cluster.Snapshot()

			wantAllowed(t, name+": replace", c.checkShareName(snap, tt.names[0]), tt.replace)
			if got := c.shareFilter(snap, api.CapImageWrite)(snap.Image(img.Digest)); got != tt.remove {
				t.Errorf("%s: may remove: got %t", name, got)
			}
		}
	})
}
