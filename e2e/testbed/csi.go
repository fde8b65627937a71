package testbed

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/drover-io/drover/e2e/csiplugin"
)

// CSIConfig is the agent configuration that a CSIPlugin needs.
const CSIConfig = `drivers {
  containerd {
    allow_privileged = true
    volumes { enabled = true }
  }
}
`

// CSIPlugin is the test plugin with a storage system that all machines share.
type CSIPlugin struct {
	Storage *csiplugin.Storage
	dir     string
}

// NewCSIPlugin builds the plugin's image and creates its storage system in dir. It must run inside the module.
func NewCSIPlugin(dir string) (*CSIPlugin, error) {
	dir = filepath.Join(dir, "csi")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	program := filepath.Join(dir, "csiplugin")
	if err := Build("github.com/drover-io/drover/e2e/csiplugin/cmd", program); err != nil {
		return nil, err
	}
	_, err := WriteImage(program, dir, "csiplugin")
	return &CSIPlugin{Storage: csiplugin.OpenDisk(dir, "/"), dir: dir}, err
}

// Task returns the driver, config and env of a task that runs the plugin. env is additional HCL for the env block.
func (p *CSIPlugin) Task(env string) string {
	return fmt.Sprintf(`driver = "docker"
config {
  image      = "file://%s/csiplugin.tar"
  privileged = true
  volumes    = ["/:/host"]
}
env {
  CSI_NODE_ID   = "${node.unique.name}"
  CSI_HOST_ROOT = "/host"
  CSI_STORAGE   = "/host%[1]s"
  %s
}
`, p.dir, env)
}
