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

// TestOpenCluster is the one test of a cluster without TLS and tokens: it runs a job, refuses an agent of another
// cluster, and becomes a secure cluster without restarting a task.
func TestOpenCluster(t *testing.T) {
	t.Parallel()
	s := newApart(t, true)
	inTurn(t, []chapter{
		{"an agent of another cluster is refused by name", s.stranger},
		{"all get keys", s.secure},
	})
}

// secure: the open cluster becomes a secure one. No container is touched, and agents are let in as they are.
func (s *apart) secure(t *testing.T) {
	says(t, command(t, s.workers[0], 0, "operator", "secure"), "the cluster is secure and has 5 members")
	s.whole(t)
	for _, n := range []*testbed.Node{s.servers[1], s.workers[1]} {
		endAgent(t, n, syscall.SIGTERM)
		if err := n.StartAgent(); err != nil {
			t.Fatal(err)
		}
	}
	s.whole(t)
}

// stranger runs an agent of another cluster in place of a server's.
func (s *apart) stranger(t *testing.T) {
	server, second := s.servers[0], s.servers[2]
	if err := second.KillAgent(t.Context()); err != nil {
		t.Fatal(err)
	}
	// It bootstraps a separate cluster, is stopped, and is then pointed at this one.
	other := filepath.Join(second.Dir, "other.hcl")
	text := fmt.Sprintf("data_dir = %q\nname = \"stranger\"\nbind_addr = %q\ninsecure = true\nserver {\n  "+
		"enabled = true\n  bootstrap_expect = 1\n}\nclient {\n  enabled = true\n}\n",
		filepath.Join(second.Dir, "stranger"), second.IP)
	if err := os.WriteFile(other, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	// Cut off meanwhile: members look for their dead one at this address, and would take a server without a log in.
	if err := second.CutLink(); err != nil {
		t.Fatal(err)
	}
	pid, err := second.Start("stranger.log", nil, env.drover, "agent", "--config", other)
	if err != nil {
		t.Fatal(err)
	}
	journal := filepath.Join(second.Dir, "stranger.log")
	eventually(t, 20*time.Second, "another cluster", func(context.Context) error {
		text, err := os.ReadFile(journal)
		if err == nil && !strings.Contains(string(text), "node registered") {
			err = fmt.Errorf("it has not formed:\n%s", text)
		}
		return err
	})
	if err := errors.Join(second.Signal(pid, 9), second.HealLink()); err != nil {
		t.Fatal(err)
	}
	joining := strings.Replace(text, "bootstrap_expect = 1",
		fmt.Sprintf("bootstrap_expect = 1\n  server_join {\n    retry_join = [\"%s:4648\"]\n  }", server.IP), 1)
	if err := os.WriteFile(other, []byte(joining), 0o644); err != nil {
		t.Fatal(err)
	}
	if pid, err = second.Start("stranger.log", nil, env.drover, "agent", "--config", other); err != nil {
		t.Fatal(err)
	}
	eventually(t, 20*time.Second, "it says so", func(context.Context) error {
		log, err := os.ReadFile(journal)
		if err == nil && !strings.Contains(string(log), "another cluster") && !strings.Contains(string(log),
			"belongs to cluster") {
			err = fmt.Errorf("it says nothing of another cluster:\n%s", log)
		}
		return err
	})
	if out := command(t, server, 0, "server", "members"); strings.Contains(out, "stranger") &&
		!strings.Contains(out, "refused") {
		t.Errorf("the stranger is a member:\n%s", out)
	}
	eventually(t, 5*time.Second, "the stranger exits", func(context.Context) error {
		if alive, _, err := second.Status(pid); err != nil || !alive {
			return err
		}
		return errors.Join(errors.New("it is running"), second.Signal(pid, syscall.SIGKILL))
	})
	if err := second.StartAgent(); err != nil {
		t.Fatal(err)
	}
	eventually(t, 20*time.Second, "the server is back", func(ctx context.Context) error {
		_, err := second.API.StatusLeader(ctx)
		return err
	})
	s.whole(t)
}
