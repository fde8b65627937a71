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

// agentLog returns the log of a node's agent.
func agentLog(t *testing.T, n *testbed.Node) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(n.Dir, "agent.log"))
	must(t, err)
	return string(text)
}

// TestDataDirectories checks how an agent handles a data directory that is in use, damaged or copied.
func TestDataDirectories(t *testing.T) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 2, Driver: testbed.DriverExec})
	server := bed.Nodes[0]
	first := bed.Nodes[1]
	second := bed.Nodes[2]
	command(t, server, 0, "job", "run", helloJob{ID: "hello", Count: 6}.file(t))

	t.Run("a second agent on one data directory is refused", func(t *testing.T) {
		out, err := first.Run(t.Context(), env.drover, "up", "--config", filepath.Join(first.Dir, "agent.hcl"))
		if err == nil {
			t.Fatal("the second agent started")
		}
		wantOutput(t, out, "in use by the agent with PID", "--data-dir")
		eventually(t, 5*time.Second, "the first agent keeps running", first.CheckHealthy)
	})
	t.Run("a port conflict is reported", func(t *testing.T) {
		config := filepath.Join(first.Dir, "other.hcl")
		text := fmt.Sprintf("data_dir = %q\nbind_addr = %q\ninsecure = true\nclient {\n  enabled = true\n}\n",
			filepath.Join(first.Dir, "other"), first.IP)
		must(t, os.WriteFile(config, []byte(text), 0o644))
		out, err := first.Run(t.Context(), env.drover, "agent", "--config", config)
		if err == nil {
			t.Fatal("the second agent started")
		}
		wantOutput(t, out, "address already in use", ":464")
	})
	t.Run("a damaged node file is moved aside and tasks keep running", func(t *testing.T) {
		before := testbed.Tasks(first)
		if len(before) == 0 {
			t.Fatalf("no allocation is running on %s", first.Name)
		}
		must(t, first.KillAgent(t.Context()))
		if err := os.WriteFile(filepath.Join(first.Dir, "data", "node.json"), []byte("\x00\x01 garbage"),
			0o600); err != nil {
			t.Fatal(err)
		}
		must(t, first.StartAgent())
		eventually(t, 20*time.Second, "the agent is healthy again", first.CheckHealthy)
		eventually(t, 10*time.Second, "every allocation responds", allocsRespond("hello", 6, server, nil))
		if now := testbed.Tasks(first); fmt.Sprint(now) != fmt.Sprint(before) {
			t.Errorf("allocations now %v, before %v", now, before)
		}
		wantOutput(t, agentLog(t, first), "the node file was corrupt")
	})
	t.Run("a copied data directory is refused", func(t *testing.T) {
		must(t, second.KillAgent(t.Context()))
		savedDir := filepath.Join(second.Dir, "data.own")
		dataDir := filepath.Join(second.Dir, "data")
		must(t, os.Rename(dataDir, savedDir))
		must(t, os.Mkdir(dataDir, 0o700))
		for _, name := range []string{"version", "node-id", "node.json", "trust.json"} {
			text, err := os.ReadFile(filepath.Join(first.Dir, "data", name))
			must(t, err)
			must(t, os.WriteFile(filepath.Join(dataDir, name), text, 0o600))
		}
		logOffset := len(agentLog(t, second))
		must(t, second.StartAgent())
		// Either gossip rejects the node, and its agent exits after the grace period for a node that has changed its
		// address, or the leader refuses to register it, and its agent logs that.
		eventually(t, 45*time.Second, "the second node is refused", func(context.Context) error {
			text := agentLog(t, second)[logOffset:]
			byGossip := strings.Contains(text, "another live agent has this node's ID") && !second.AgentAlive()
			if byLeader := strings.Contains(text, "node "+first.Name) &&
				strings.Contains(text, "has this ID"); !byGossip && !byLeader {
				return fmt.Errorf("the log reports no conflict:\n%s", text)
			}
			return nil
		})
		if err := second.CheckHealthy(t.Context()); err == nil {
			t.Error("the second node reports that it is healthy")
		}
		sleep(t, time.Second)
		eventually(t, 5*time.Second, "the original agent keeps running", first.CheckHealthy)
		if second.AgentAlive() {
			must(t, second.KillAgent(t.Context()))
		}
		must(t, errors.Join(os.RemoveAll(dataDir), os.Rename(savedDir, dataDir), second.StartAgent()))
		eventually(t, 20*time.Second, "the agent is healthy with its own directory", second.CheckHealthy)
		eventually(t, 20*time.Second, "every allocation responds", allocsRespond("hello", 6, server, nil))
	})
}

// TestDiskFull fills a small disk that holds either a server's data directory or only its audit log.
func TestDiskFull(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"data", "data/audit"} {
		t.Run(filepath.Base(dir), func(t *testing.T) { fillDisk(t, dir) })
	}
}

func fillDisk(t *testing.T, dir string) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{Servers: 1, Driver: testbed.DriverExec, Prepare: func(n *testbed.Node) error {
		data := filepath.Join(n.Dir, dir)
		if err := os.MkdirAll(data, 0o700); err != nil {
			return err
		}
		_, err := n.Run(context.Background(), "mount", "-t", "tmpfs", "-o", "size=48m,mode=700", "tmpfs", data)
		return err
	}})
	n := bed.Nodes[0]
	// An allocation reserves 300 MiB of disk by default.
	small := "ephemeral_disk {\n      size = 5\n    }\n"
	logs := "logs {\n        max_files = 1\n        max_file_size = 1\n      }\n"
	command(t, n, 0, "job", "run", helloJob{ID: "before", Count: 1, Group: small, Task: logs}.file(t))
	ballast := n.Path(filepath.Join(n.Dir, dir, "ballast"))
	f, err := os.Create(ballast)
	must(t, err)
	chunk := make([]byte, 1<<20)
	for err == nil {
		_, err = f.Write(chunk)
	}
	must(t, f.Close())
	var out string
	eventually(t, 10*time.Second, "writes are refused", func(ctx context.Context) error {
		var err error
		if out, err = n.Drover(ctx, "job", "run", "--detach", helloJob{ID: "during"}.file(t)); err == nil {
			return errors.New("a job was accepted")
		}
		return nil
	})
	wantOutput(t, out, "disk", "full", dir)
	wantOutput(t, command(t, n, 0, "audit"), "before")
	wantOutput(t, command(t, n, 0, "job", "status", "before"), "running")
	must(t, os.Remove(ballast))
	eventually(t, 20*time.Second, "writes are accepted again", func(ctx context.Context) error {
		return n.Do(ctx, "job", "run", "--detach", helloJob{ID: "after"}.file(t))
	})
	if !n.AgentAlive() {
		t.Error("the agent has exited")
	}
	command(t, n, 0, "job", "run", helloJob{ID: "again", Count: 1, Group: small, Task: logs}.file(t))
}
