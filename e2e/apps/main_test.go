package apps

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// patience limits each wait. It allows for all applications starting at once on two cores.
const patience = 4 * time.Minute

// baseLayer returns the path of the file that testdata/images/base.sh builds.
func baseLayer() string { return os.Getenv("APPS_LAYER") }

// smallLayer returns the path of the file that testdata/images/small.sh builds.
func smallLayer() string { return filepath.Join(filepath.Dir(baseLayer()), "small.tar.gz") }

// selection returns the names of the parts, applications, projects and stories to run. None means all.
func selection() []string { return strings.Fields(strings.ReplaceAll(os.Getenv("APPS_RUN"), ",", " ")) }

func TestMain(m *testing.M) {
	if err := testbed.Main(baseLayer() != ""); err != nil {
		fmt.Fprintln(os.Stderr, "the tests need namespaces:", err)
		os.Exit(1)
	}

	known := slices.Concat([]string{"applications", "docker", "kubernetes"}, names(applications()), names(projects()),
		names([]part{composeEdits, composeNetworks, composeMove}), names(stories()))
	for _, name := range selection() {
		if !slices.Contains(known, name) {
			fmt.Fprintf(os.Stderr, "RUN has the unknown name %q; use %s\n", name, strings.Join(known, ", "))
			os.Exit(2)
		}
	}
	os.Exit(m.Run())
}

func names[T fmt.Stringer](items []T) (all []string) {
	for _, item := range items {
		all = append(all, item.String())
	}
	return all
}

// selected returns the items of a part that should run, and skips the test if there are none.
func selected[T fmt.Stringer](t *testing.T, part string, items []T) []T {
	t.Helper()
	if baseLayer() == "" {
		t.Skip("runs in make test-apps, which builds the images")
	}

	if want := selection(); len(want) > 0 && !slices.Contains(want, part) {
		items = slices.DeleteFunc(items, func(item T) bool { return !slices.Contains(want, item.String()) })
	}
	if len(items) == 0 {
		t.Skip("not selected by RUN")
	}
	return items
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(ctx context.Context, check func(context.Context) error) error {
	_, err := waitfor.Eventually(ctx, patience, 2*time.Second, check)
	return err
}

// run runs a program with only the given environment, and returns its output. The error includes the output.
func run(ctx context.Context, dir string, env []string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()

	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = dir, env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(out)))
	}
	return string(out), err
}
