package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
)

// agentLog is what a node's agent has said.
func agentLog(t *testing.T, n *testbed.Node) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(n.Dir, "agent.log"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestDataDirectories is about what an agent finds, or does not find, on its disk.
func TestDataDirectories(t *testing.T) {
	t.Parallel()
	h := form(t, testbed.Options{Servers: 1, Clients: 2, Driver: testbed.DriverExec})
	server := h.Nodes[0]
	first := h.Nodes[1]
	second := h.Nodes[2]
	command(t, server, 0, "job", "run", work{id: "hello", copies: 6}.file(t))

	t.Run("a second agent on one data directory is refused", func(t *testing.T) {
		out, err := first.Run(t.Context(), env.drover, "up", "--config", filepath.Join(first.Dir, "agent.hcl"))
		if err == nil {
			t.Fatal("it ran")
		}
		says(t, out, "in use by the agent with PID", "--data-dir")
		eventually(t, 5*time.Second, "the first goes on", well(first))
	})
	t.Run("a port that is taken is named", func(t *testing.T) {
		config := filepath.Join(first.Dir, "other.hcl")
		text := fmt.Sprintf("data_dir = %q\nbind_addr = %q\ninsecure = true\nclient {\n  enabled = true\n}\n",
			filepath.Join(first.Dir, "other"), first.IP)
		if err := os.WriteFile(config, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		out, err := first.Run(t.Context(), env.drover, "agent", "--config", config)
		if err == nil {
			t.Fatal("it ran")
		}
		says(t, out, "address already in use", ":464")
	})
	t.Run("a damaged node file is put aside and work runs on", func(t *testing.T) {
		before := hellos(first)
		if len(before) == 0 {
			t.Fatalf("no allocation runs on %s", first.Name)
		}
		if err := first.KillAgent(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(first.Dir, "data", "node.json"), []byte("\x00\x01 garbage"),
			0o600); err != nil {
			t.Fatal(err)
		}
		if err := first.StartAgent(); err != nil {
			t.Fatal(err)
		}
		eventually(t, 20*time.Second, "the agent returns", well(first))
		eventually(t, 10*time.Second, "every allocation answers", answers("hello", 6, server, nil))
		if now := hellos(first); fmt.Sprint(now) != fmt.Sprint(before) {
			t.Errorf("allocations now %v, before %v", now, before)
		}
		says(t, agentLog(t, first), "damaged")
	})
	t.Run("a copied data directory is refused by name", func(t *testing.T) {
		if err := second.KillAgent(t.Context()); err != nil {
			t.Fatal(err)
		}
		own := filepath.Join(second.Dir, "data.own")
		mine := filepath.Join(second.Dir, "data")
		if err := os.Rename(mine, own); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(mine, 0o700); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"version", "node-id", "node.json", "trust.json"} {
			text, err := os.ReadFile(filepath.Join(first.Dir, "data", name))
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(mine, name), text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		said := len(agentLog(t, second))
		if err := second.StartAgent(); err != nil {
			t.Fatal(err)
		}
		// Gossip refuses it at the door, and its agent ends once a node that moved would have been let in; or the
		// leader refuses to register it, and its agent says so.
		eventually(t, 45*time.Second, "the second node is refused", func(context.Context) error {
			text := agentLog(t, second)[said:]
			byGossip := strings.Contains(text, "another live agent has this node's ID") && !second.AgentAlive()
			if byLeader := strings.Contains(text, "node "+first.Name) &&
				strings.Contains(text, "has this ID"); !byGossip && !byLeader {
				return fmt.Errorf("it says nothing:\n%s", text)
			}
			return nil
		})
		if err := well(second)(t.Context()); err == nil {
			t.Error("the client of the second node calls itself well")
		}
		wait(t, time.Second)
		eventually(t, 5*time.Second, "the original goes on", well(first))
		if second.AgentAlive() {
			if err := second.KillAgent(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(os.RemoveAll(mine), os.Rename(own, mine), second.StartAgent()); err != nil {
			t.Fatal(err)
		}
		eventually(t, 20*time.Second, "with its own directory it returns", well(second))
		eventually(t, 20*time.Second, "every allocation answers", answers("hello", 6, server, nil))
	})
}

// TestDiskFull fills a small disk: that of a server's data directory, or one that its audit log has to itself.
func TestDiskFull(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"data", "data/audit"} {
		t.Run(filepath.Base(dir), func(t *testing.T) { fillDisk(t, dir) })
	}
}

func fillDisk(t *testing.T, dir string) {
	t.Parallel()
	h := form(t, testbed.Options{Servers: 1, Driver: testbed.DriverExec, Prepare: func(n *testbed.Node) error {
		data := filepath.Join(n.Dir, dir)
		if err := os.MkdirAll(data, 0o700); err != nil {
			return err
		}
		_, err := n.Run(context.Background(), "mount", "-t", "tmpfs", "-o", "size=48m,mode=700", "tmpfs", data)
		return err
	}})
	n := h.Nodes[0]
	// An allocation asks for 300 MiB of disk unless it says otherwise.
	small := "ephemeral_disk {\n      size = 5\n    }\n"
	logs := "logs {\n        max_files = 1\n        max_file_size = 1\n      }\n"
	command(t, n, 0, "job", "run", work{id: "before", copies: 1, group: small, task: logs}.file(t))
	ballast := n.Path(filepath.Join(n.Dir, dir, "ballast"))
	f, err := os.Create(ballast)
	if err != nil {
		t.Fatal(err)
	}
	chunk := make([]byte, 1<<20)
	for err == nil {
		_, err = f.Write(chunk)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	var out string
	eventually(t, 10*time.Second, "writes are refused", func(ctx context.Context) error {
		var err error
		if out, err = n.Drover(ctx, "job", "run", "--detach", work{id: "during"}.file(t)); err == nil {
			return errors.New("a job was taken")
		}
		return nil
	})
	says(t, out, "disk", "full", dir)
	says(t, command(t, n, 0, "audit"), "before")
	says(t, command(t, n, 0, "job", "status", "before"), "running")
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	eventually(t, 20*time.Second, "writes are taken again", func(ctx context.Context) error {
		out, err := n.Drover(ctx, "job", "run", "--detach", work{id: "after"}.file(t))
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		return err
	})
	if !n.AgentAlive() {
		t.Error("the agent did not live through it")
	}
	command(t, n, 0, "job", "run", work{id: "again", copies: 1, group: small, task: logs}.file(t))
}
