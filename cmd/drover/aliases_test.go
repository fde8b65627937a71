package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func TestCommandAliases(t *testing.T) {
	root := newRoot(cli.NewApp(nil, nil, nil))
	for line, want := range map[string]string{
		"ls": "status", "list": "status", "job list": "job status", "job ls": "job status", "job ps": "job allocs",
		"node list": "node status", "node ls": "node status", "node rm": "node remove", "alloc list": "alloc status",
		"server list": "server members", "deployment ls": "deployment list", "volume rm": "volume delete",
		"var rm": "var purge", "image delete": "image remove", "node pool ls": "node pool list",
		"acl token rm": "acl token delete", "invite ls": "invite list", "service describe": "service info",
		"job tag delete": "job tag unset", "node capacity": "node room", "server count": "server wanted",
		"job inspect": "job inspect", "namespace inspect": "namespace inspect", "fs ls": "fs ls", "ps": "ps",
	} {
		if cmd, rest, err := root.Find(strings.Fields(line)); err != nil || len(rest) > 0 ||
			cmd.CommandPath() != "drover "+want {
			t.Errorf("drover %s is %s %v (%v), want drover %s", line, cmd.CommandPath(), rest, err, want)
		}
	}
	for path := range cli.Aliases() {
		if cmd, _, err := root.Find(strings.Fields(path)); err != nil || cmd.CommandPath() != "drover "+path {
			t.Errorf("%q has aliases and is not a command", path)
		}
	}
	cli.Walk(root, func(cmd *cobra.Command) {
		if cmd.Name() == "list" && cli.Subcommand(cmd.Parent(), "ls") != cmd {
			t.Errorf("%s has no alias ls", cmd.CommandPath())
		}
	})
}

// TestJobDelete checks that `job delete` and its aliases purge a job, and that `job stop` keeps it.
func TestJobDelete(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		file := h.file("web.hcl", jobSpec("web", "service", 1, `stdout = "x"`))
		for verb, kept := range map[string]bool{"stop": true, "delete": false, "rm": false} {
			h.must("job", "run", "--detach", file)
			h.must("job", verb, "web")
			if out := h.must("job", "list", "-o", "name"); strings.Contains(out, "web") != kept {
				t.Errorf("after job %s, the jobs are %q", verb, out)
			}
		}
	})
}

// TestExecOpensAShell checks that looking for a shell does not consume the input. The fake driver has sh but not bash.
func TestExecOpensAShell(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", h.file("web.hcl", jobSpec("web", "service", 1, `stdout = "x"`)))
		for _, args := range [][]string{{"exec", "web"}, {"alloc", "exec", "web", "--"}} {
			if x := h.runIn(t.Context(), "echo inside\nexit 3\n", args...); x.code != 3 ||
				!strings.Contains(x.out, "inside") {
				t.Errorf("%v: exit %d\n%s", args, x.code, x.all())
			}
		}
	})
}
