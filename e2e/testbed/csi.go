package testbed

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/upper/csiplugin"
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
	build := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", program,
		"github.com/drover-io/drover/internal/upper/csiplugin/cmd")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the CSI plugin: %w\n%s", err, out)
	}
	img, err := image.Build(program, image.Config{})
	if err != nil {
		return nil, err
	}
	p := &CSIPlugin{Storage: csiplugin.OpenDisk(dir, "/"), dir: dir}
	return p, image.WriteTar(img, filepath.Join(dir, "image.tar"), "example.test/csiplugin:1")
}

// Task returns the driver, config and env of a task that runs the plugin. env is additional HCL for the env block.
func (p *CSIPlugin) Task(env string) string {
	return fmt.Sprintf(`driver = "docker"
config {
  image      = "file://%s/image.tar"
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
