package agenttest

import (
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
)

// launchPlugin runs the test plugin as a task, with the directories that a container would get.
func (n *Node) launchPlugin(spec runtime.TaskSpec) (fake.Program, error) {
	mounts := map[string]string{}
	for _, v := range spec.Volumes {
		mounts[v.Destination] = v.Source
	}
	socketDir := mounts[filepath.Dir(strings.TrimPrefix(spec.Env["CSI_ENDPOINT"], "unix://"))]
	return n.CSI.Start(csiplugin.ConfigFrom(func(name string) string { return spec.Env[name] }), socketDir, mounts), nil
}
