package testbed

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// Values of Job.Network.
const (
	HTTPPort    = `port "http" {}`
	HostNetwork = "mode = \"host\"\n" + HTTPPort
	PodNetwork  = "mode = \"bridge\"\nport \"http\" { to = 80 }"
)

// WebService is the HCL of a service named web on the port http.
const WebService = "service {\nname = \"web\"\nport = \"http\"\n}\n"

// Job describes a job with one group of one task. The task has the name of its node in HELLO_NODE.
type Job struct {
	ID    string
	Type  string // "" means service
	Name  string // of the group and the task; "" means g and t
	Count int
	Node  string // node that all allocations must run on; "" means any

	Image         string // a reference, or the absolute path of an archive; "" runs a native process
	Command       string // of a native process
	Env           map[string]string
	CPU, MemoryMB int // a CPU of 0 leaves both at their defaults

	Network                  string // HCL of the network block; "" means no block
	Job, Group, Task, Config string // additional HCL for these blocks
}

// String returns the job file.
func (j Job) String() string {
	if filepath.IsAbs(j.Image) {
		j.Image = "file://" + j.Image
	}
	driver := "exec"
	if j.Image != "" {
		driver = "docker"
		j.Config += fmt.Sprintf("\nimage = %q", j.Image)
	} else if j.Command != "" {
		j.Config += fmt.Sprintf("\ncommand = %q", j.Command)
	}

	if j.Node != "" {
		j.Group += fmt.Sprintf("\nconstraint {\nattribute = \"${node.unique.name}\"\nvalue = %q\n}", j.Node)
	}
	if j.Network != "" {
		j.Group += "\nnetwork {\n" + j.Network + "\n}"
	}
	if j.CPU != 0 {
		j.Task += fmt.Sprintf("\nresources {\ncpu = %d\nmemory = %d\n}", j.CPU, j.MemoryMB)
	}
	env := ""
	for name, value := range j.Env {
		env += fmt.Sprintf("%s = %q\n", name, value)
	}

	return fmt.Sprintf(`job %q {
  type = %q
  %s
  group %q {
    count = %d
    %s
    task %q {
      driver = %q
      config {
        %s
      }
      env {
        HELLO_NODE = "${node.unique.name}"
        %s
      }
      %s
    }
  }
}
`, j.ID, cmp.Or(j.Type, "service"), j.Job, cmp.Or(j.Name, "g"), j.Count, j.Group, cmp.Or(j.Name, "t"), driver,
		j.Config, env, j.Task)
}

// ParseJob parses a job file.
func ParseJob(text string) (*state.Job, error) {
	job, diags := jobspecs.Parse(jobspecs.Source{Name: "job", Data: []byte(text)}, jobspecs.Inputs{})
	if diags.HasErrors() {
		return nil, diags
	}
	return job, nil
}

// Register parses a job file and registers the job.
func Register(ctx context.Context, c *api.Client, text string) error {
	job, err := ParseJob(text)
	if err != nil {
		return err
	}
	_, err = c.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
	return err
}

// Build compiles a package to a static program at path. It must run inside the module.
func Build(pkg, path string) error {
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", path, pkg)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// WriteImage writes an image of a program to dir/NAME.tar as example.test/NAME:1, and returns the archive's path.
func WriteImage(program, dir, name string) (string, error) {
	img, err := image.Build(program, image.Config{})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, name+".tar")
	return path, image.WriteTar(img, path, "example.test/"+name+":1")
}
