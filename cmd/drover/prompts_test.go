package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/containerd/console"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// terminalWithInput returns a terminal whose pending input is the line answer.
func terminalWithInput(t *testing.T, answer string) *os.File {
	t.Helper()
	screen, path, err := console.NewPty()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = screen.Close() })
	keys, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = keys.Close() })
	if _, err := screen.Write([]byte(answer + "\n")); err != nil {
		t.Fatal(err)
	}
	return keys
}

// runWithStdin runs a command that reads its standard input from in.
func (h *storyCluster) runWithStdin(in io.Reader, args ...string) cmdResult {
	var out, errOut lockedBuffer
	code := execute(h.t.Context(), h.app(in, &out, &errOut), args)
	return cmdResult{code, out.String(), errOut.String()}
}

// TestConfirmationPrompts checks that irreversible commands prompt for confirmation on a terminal.
func TestConfirmationPrompts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", h.file("api.hcl", jobSpec("api-gateway", "service", 1, `stdout = "x"`)))
		backup := h.tmp + "/backup.snap"
		h.must("operator", "snapshot", "save", backup)
		for _, c := range []struct{ line, answer, question string }{
			{"job stop --yes api", "n", `The job "api" does not exist. Did you mean "api-gateway"? [y/N]`},
			{"node lost n1", "n", "Node n1 is still reachable. Mark it as lost and reschedule its allocations? [y/N]"},
			{"operator snapshot restore " + backup, "n", "The cluster has jobs. Replace its state with " + backup},
			{"scale api 0", "y", `The job "api" does not exist. Did you mean "api-gateway"? [y/N]`},
			{"operator snapshot restore " + backup, "y", "The cluster has jobs. Replace its state with " + backup},
		} {
			x := h.runWithStdin(terminalWithInput(t, c.answer), strings.Fields(c.line)...)
			if declined := c.answer == "n"; !strings.Contains(x.err, c.question) || declined != (x.code == 1) ||
				declined && (!strings.Contains(x.err, "canceled") || x.out != "") {
				t.Errorf("%s, answered %s: exit %d\n%s", c.line, c.answer, x.code, x.all())
			}
		}
	})
}

// TestNoTerminalIsNoConsent checks that destructive commands need --yes if nobody can answer.
func TestNoTerminalIsNoConsent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", h.file("web.hcl", jobSpec("web", "service", 1, `stdout = "x"`)))
		h.must("volume", "create", "pg", "--capacity", "64MiB")
		h.must("volume", "snapshot", "pg", "monday")
		backup := h.tmp + "/backup.snap"
		h.must("operator", "snapshot", "save", backup)

		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		if err := errors.Join(w.WriteHeader(&tar.Header{Name: "orders", Mode: 0o644}), w.Close()); err != nil {
			t.Fatal(err)
		}
		for _, want := range []int{0, 1} { // only the second import replaces files
			if x := h.runWithStdin(bytes.NewReader(archive.Bytes()), "volume", "import", "pg"); x.code != want {
				t.Errorf("import from a pipe: exit %d, want %d\n%s", x.code, want, x.all())
			}
		}

		for _, line := range []string{
			"volume delete pg", "volume restore pg monday", "volume snapshot delete pg monday",
			"volume import pg " + h.file("pg.tar", archive.String()),
			"node lost n1", "node drain --force n1", "operator snapshot restore " + backup,
		} {
			x := h.runWithStdin(strings.NewReader(""), strings.Fields(line)...)
			if x.code != 1 || !strings.Contains(x.err, "use --yes") {
				t.Errorf("%s: exit %d\n%s", line, x.code, x.all())
			}
		}
	})
}

// TestNameBeforeID checks that a job name takes precedence over an allocation ID prefix.
func TestNameBeforeID(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", h.file("web.hcl", jobSpec("web", "service", 1, `stdout = "web"`)))
		name := h.idOf("web.g[0]")[:4]
		if out := h.must("alloc", "logs", name); !strings.Contains(out, "web") {
			t.Errorf("by ID prefix: %s", out)
		}
		h.must("job", "run", h.file("other.hcl", jobSpec(name, "service", 1, `stdout = "other"`)))
		if out := h.must("alloc", "logs", name); !strings.Contains(out, "other") {
			t.Errorf("by job name: %s", out)
		}
	})
}

func TestRewriteCommandLine(t *testing.T) {
	for line, want := range map[string]string{
		"job stop api":                          "drover job stop api-gateway",
		"stop -purge -timeout 5s api":           "drover stop --purge --timeout=5s api-gateway",
		"-namespace api -token x scale api 3":   "drover scale --namespace=api api-gateway 3",
		"job restart -group a -group 'b' api":   "drover job restart --group=a --group=''\\''b'\\''' api-gateway",
		"cp x.txt api:/local/":                  "drover cp x.txt api-gateway:/local/",
		"alloc exec -i=false api -- api --stop": "drover alloc exec --stdin=false api-gateway -- api --stop",
	} {
		root := newRoot(cli.NewApp(nil, io.Discard, io.Discard))
		args := cli.NormalizeArgs(root, strings.Fields(line))
		cmd, rest, err := root.Find(args)
		if err != nil {
			t.Fatal(err)
		}
		cmd.RunE = func(cmd *cobra.Command, _ []string) error {
			if got := cli.RewriteCommandLine(cmd, "api", "api-gateway"); got != want {
				t.Errorf("%s (%s):\n got %s\nwant %s", line, rest, got, want)
			}
			return nil
		}
		root.SetArgs(args)
		if err := root.Execute(); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
}
