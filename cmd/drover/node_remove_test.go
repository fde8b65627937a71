package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
)

// TestRemoveNodeThroughOwnAgent removes a server with a command that connects to that server. Allocations are moved
// where possible, and the others are listed in the plan and stopped. The agent exits with code 0, so that the service
// manager does not restart it.
func TestRemoveNodeThroughOwnAgent(t *testing.T) {
	t.Parallel()
	// A server becomes a voter only if it responds within the Raft timeout, which is short for a development agent.
	timeout := config.Default().Server.RaftTimeout
	h := newStoryCluster(t, func(c *config.Config) { c.Server.RaftTimeout = timeout }).ready()
	invited, err := h.api.Invite(t.Context(), &api.InvitationRequest{})
	if err != nil {
		t.Fatal(err)
	}
	p, dir := freePorts(t), filepath.Join(h.tmp, "n2")
	join := []string{"join", invited.Server, "--token", invited.Token, "--bind", "127.0.0.1", "--node", "n2",
		"--data-dir", dir,
		"--http-port", fmt.Sprint(p.HTTP), "--rpc-port", fmt.Sprint(p.RPC), "--serf-port", fmt.Sprint(p.Serf)}
	x := h.agentProcess(join...)
	h.wait("node n2 and its vote", func(ctx context.Context) error {
		if out := h.run("health").out; !strings.Contains(out, "2 of 3 desired voters") {
			return fmt.Errorf("health: %s", out)
		}
		_, err := h.api.FindNode(ctx, "n2", api.QueryOptions{})
		return err
	})
	h.must("health")
	h.must("node", "eligibility", "--disable", "n1")
	pinned := strings.Replace(jobSpec("pinned", "service", 1, `stdout = "x"`), "group ",
		"constraint {\nattribute = \"${node.unique.name}\"\nvalue = \"n2\"\n}\ngroup ", 1)
	h.must("job", "run", "--detach", h.file("pinned.hcl", pinned))
	h.must("job", "run", "--detach", h.file("web.hcl", jobSpec("web", "service", 1, `stdout = "x"`)))
	h.waitAllocs("web", 1, "running")
	h.waitAllocs("pinned", 1, "running")
	h.must("node", "eligibility", "--enable", "n1")
	h.must("volume", "create", "data", "--node", "n2", "--type", "created")

	plan := h.must("node", "remove", "--dry-run", "n2")
	for _, want := range []string{"web.g[0] moves to n1", "pinned.g[0] cannot be placed elsewhere",
		"voters afterwards: 1 of 3 desired", "the only copy of 1 volume", "data (namespace default)"} {
		if !strings.Contains(plan, want) {
			t.Errorf("the plan lacks %q:\n%s", want, plan)
		}
	}
	y := h.run("node", "remove", "--yes", "--address", "unix://"+filepath.Join(dir, "api.sock"), "n2")
	if y.code != 0 || !strings.HasPrefix(y.out, "Removed node n2 (") {
		t.Fatalf("exit %d\n%s", y.code, y.all())
	}
	if keys, err := h.api.Keys(t.Context()); err != nil || keys.Step != "" || keys.Members != 1 {
		t.Errorf("the keys after the command: %+v, %v", keys, err)
	}
	h.waitAllocs("web", 1, "running")
	for _, agent := range []string{"the running agent", "the restarted agent"} {
		if code := x.wait(); code != 0 || !strings.Contains(x.out.String(), "drover uninstall") {
			t.Errorf("%s: exit %d\n%s", agent, code, x.out.String())
		}
		if agent == "the running agent" {
			x = h.agentProcess(join...)
		}
	}
	if out := h.must("node", "remove", "n2"); !strings.Contains(out, "is already removed") {
		t.Errorf("repeated: %s", out)
	}
	if out := h.must("node", "status"); strings.Contains(out, "n2") {
		t.Errorf("still listed:\n%s", out)
	}
}
