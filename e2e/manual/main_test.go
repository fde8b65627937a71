package manual

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/tier"
)

var drill = flag.Bool("drill", false, "also run the slow procedures")

// env is set once by TestMain.
var env struct {
	bin     string // directory with drover, hello and systemctl
	refusal error  // why namespaces are unavailable
}

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "systemctl" {
		if err := systemctl(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, "systemctl:", err)
			os.Exit(1)
		}
		return
	}
	env.refusal = testbed.Main(true)
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if tier.SkipsSlow() {
		return m.Run()
	}

	var err error
	if env.bin, err = os.MkdirTemp("", "drover-manual-bin-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(env.bin) }()
	if err := installPrograms(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// installPrograms populates env.bin. It links the binaries that the Makefile provides, and builds the others.
func installPrograms() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	for _, p := range []struct{ name, built, pkg string }{
		{"systemctl", self, ""},
		{"drover", os.Getenv("DROVER_BIN"), "../../cmd/drover"},
		{"hello", os.Getenv("HELLO_BIN"), "../../examples/hello"},
	} {
		path := filepath.Join(env.bin, p.name)
		cmd := exec.Command("ln", "-s", p.built, path)
		if p.built == "" {
			cmd = exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", path, p.pkg)
			cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("install %s: %w\n%s", p.name, err, out)
		}
	}
	return nil
}
