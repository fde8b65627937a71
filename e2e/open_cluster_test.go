package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
)

// TestOpenCluster is the only test of a cluster without TLS and tokens. The cluster runs a job, rejects an agent of
// another cluster, and is secured without restarting a task.
func TestOpenCluster(t *testing.T) {
	t.Parallel()
	s := newRecoveryScenario(t, true)
	runSteps(t, []step{
		{"an agent of another cluster is rejected", s.foreignAgent},
		{"the cluster is secured", s.secure},
	})
}

// secure converts the open cluster to a secure one. No container is restarted, and agents rejoin with their existing
// configuration.
func (s *recoveryScenario) secure(t *testing.T) {
	wantOutput(t, command(t, s.workers[0], 0, "operator", "secure"), "the cluster is secure and has 5 members")
	s.waitRecovered(t)
	for _, n := range []*testbed.Node{s.servers[1], s.workers[1]} {
		stopAgentWith(t, n, syscall.SIGTERM)
		must(t, n.StartAgent())
	}
	s.waitRecovered(t)
}

// foreignAgent runs an agent of another cluster in place of a server's.
func (s *recoveryScenario) foreignAgent(t *testing.T) {
	server, second := s.servers[0], s.servers[2]
	must(t, second.KillAgent(t.Context()))
	// It bootstraps a separate cluster, is stopped, and is then pointed at this one.
	other := filepath.Join(second.Dir, "other.hcl")
	text := fmt.Sprintf("data_dir = %q\nname = \"stranger\"\nbind_addr = %q\ninsecure = true\nserver {\n  "+
		"enabled = true\n  bootstrap_expect = 1\n}\nclient {\n  enabled = true\n}\n",
		filepath.Join(second.Dir, "stranger"), second.IP)
	must(t, os.WriteFile(other, []byte(text), 0o644))
	// Disconnect it meanwhile. The members look for their failed peer at this address, and would admit a server with an
	// empty log.
	must(t, second.CutLink())
	pid, err := second.Start("stranger.log", nil, env.drover, "agent", "--config", other)
	must(t, err)
	journal := filepath.Join(second.Dir, "stranger.log")
	eventually(t, 20*time.Second, "a separate cluster", func(context.Context) error {
		text, err := os.ReadFile(journal)
		if err == nil && !strings.Contains(string(text), "node registered") {
			err = fmt.Errorf("the cluster has not been created:\n%s", text)
		}
		return err
	})
	must(t, errors.Join(second.Signal(pid, 9), second.HealLink()))
	joining := strings.Replace(text, "bootstrap_expect = 1",
		fmt.Sprintf("bootstrap_expect = 1\n  server_join {\n    retry_join = [\"%s:4648\"]\n  }", server.IP), 1)
	must(t, os.WriteFile(other, []byte(joining), 0o644))
	if pid, err = second.Start("stranger.log", nil, env.drover, "agent", "--config", other); err != nil {
		t.Fatal(err)
	}
	eventually(t, 20*time.Second, "the agent logs the conflict", func(context.Context) error {
		log, err := os.ReadFile(journal)
		if err == nil && !strings.Contains(string(log), "another cluster") && !strings.Contains(string(log),
			"belongs to cluster") {
			err = fmt.Errorf("the log does not mention another cluster:\n%s", log)
		}
		return err
	})
	if out := command(t, server, 0, "server", "members"); strings.Contains(out, "stranger") &&
		!strings.Contains(out, "refused") {
		t.Errorf("the foreign agent is a member:\n%s", out)
	}
	eventually(t, 5*time.Second, "the foreign agent exits", func(context.Context) error {
		if alive, _, err := second.Status(pid); err != nil || !alive {
			return err
		}
		return errors.Join(errors.New("it is running"), second.Signal(pid, syscall.SIGKILL))
	})
	must(t, second.StartAgent())
	eventually(t, 20*time.Second, "the server is back", func(ctx context.Context) error {
		_, err := second.API.StatusLeader(ctx)
		return err
	})
	s.waitRecovered(t)
}
