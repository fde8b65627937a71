package apart

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

// greedy is the argument that makes the test binary confine itself and then exceed a limit.
const greedy = "greedy"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == Command {
		os.Exit(Main(func(*state.Job) (problems, warnings []*state.FieldError) { return nil, nil }))
	}
	if len(os.Args) > 1 && os.Args[1] == greedy {
		exceedLimit(os.Args[2])
	}
	os.Exit(m.Run())
}

func exceedLimit(resource string) {
	if err := confine(); err != nil {
		panic(err)
	}
	switch resource {
	case "memory":
		for all := []byte{1}; ; {
			all = append(all, all...)
		}
	case "file":
		_, err := os.ReadFile("/etc/passwd")
		panic(err)
	case "connection":
		_, err := net.Listen("tcp", "127.0.0.1:0")
		panic(err)
	}
}

const job = `variable "image" {}
job "a" {
  group "g" {
    task "t" {
      driver = "docker"
      config { image = var.image }
    }
  }
}
`

func TestParse(t *testing.T) {
	a, err := Parse(t.Context(), Order{Source: job, Variables: `image = "app:1"`})
	if err != nil || a.Job == nil || a.Job.TaskGroups[0].Tasks[0].Config["image"] != "app:1" {
		t.Fatalf("%+v, %v", a, err)
	}
	for _, c := range []struct {
		text string
		line int
		want string
	}{
		{strings.Replace(job, "driver", "drivr", 1), 5, "driver"},
		{strings.Replace(job, "var.image", `file("/etc/passwd")`, 1), 6, "files can be read only"},
		{strings.Replace(job, "var.image", `env("HOME")`, 1), 6, "environment"},
		{job, 1, "has no value"},
	} {
		a, err := Parse(t.Context(), Order{Source: c.text})
		if err != nil || a.Job != nil {
			t.Fatalf("%s: %+v, %v", c.want, a, err)
		}
		found := false
		for _, d := range a.Diagnostics {
			found = found || d.File == SourceName && d.Line == c.line && strings.Contains(d.String(), c.want)
		}
		if !found {
			t.Errorf("want %q in line %d, got %v", c.want, c.line, a.Diagnostics)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Parse(ctx, Order{Source: job}); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
}

func TestRequestWithLongEncodingExceedsTheLimit(t *testing.T) {
	req := &deploy.JobGenerateRequest{Versions: slices.Repeat([]*state.Job{{}}, 65_000)}
	if _, _, err := Generate(t.Context(), req); !errors.Is(err, ErrTooMuch) {
		t.Errorf("got %v, want %v", err, ErrTooMuch)
	}
}

// TestLimits checks that the kernel enforces the limits.
func TestLimits(t *testing.T) {
	for resource, output := range map[string]string{
		"memory": "", "file": "too many open files", "connection": "too many open files",
	} {
		out, err := exec.Command("/proc/self/exe", greedy, resource).CombinedOutput()
		if err == nil || !strings.Contains(string(out), output) {
			t.Errorf("%s: %v, %.300s", resource, err, out)
		}
		if resource == "memory" && !exceededLimit(err, string(out)) {
			t.Errorf("%v is not recognized as an exceeded limit: %.300s", err, out)
		}
	}
}

// TestExceededLimit checks that the ways in which Go reports a lack of memory are recognized, and that a panic is not.
func TestExceededLimit(t *testing.T) {
	for output, want := range map[string]bool{
		"fatal error: runtime: out of memory":                           true,
		"fatal error: runtime: cannot allocate memory":                  true,
		"SIGSEGV: segmentation violation\nPC=0x43771d m=2 sigcode=1":    true,
		"panic: runtime error: invalid memory address\n[signal SIGSEGV": false,
	} {
		if got := exceededLimit(errors.New("exit status 2"), output); got != want {
			t.Errorf("%q: %t, want %t", output, got, want)
		}
	}
}
