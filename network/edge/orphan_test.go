package edge

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/network/daemon"
)

// TestOrphanDoesNotStart checks that an edge does not claim a control socket that its parent did not create.
func TestOrphanDoesNotStart(t *testing.T) {
	n := newNode(t, 78)
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	n.cfg.User, n.cfg.Exe = 0, filepath.Join(t.TempDir(), "detach")
	if err := os.WriteFile(n.cfg.Exe, []byte("#!/bin/sh\n"+exe+" \"$@\" &\n"), 0o755); err != nil {
		t.Fatal(err)
	}

	p := New(n.cfg)
	if err := p.openDir(); err != nil {
		t.Fatal(err)
	}
	defer p.dir.Close()
	n.waitFor("the edge is launched", func() error { // the script is busy while another test forks
		_, err := p.launch()
		return err
	})

	n.waitFor("the edge exits", func() error {
		if log, _ := os.ReadFile(p.logFile()); !strings.Contains(string(log), daemon.ErrOrphaned.Error()) {
			return errors.New("it has not logged the reason")
		}
		return nil
	})
}

type inactiveSocket struct{}

func (inactiveSocket) Active() bool          { return false }
func (inactiveSocket) InactiveReason() error { return daemon.ErrDirRemoved }

// TestOrphanExits checks that an edge does not wait for its activation by an agent that has died.
func TestOrphanExits(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), firstConnectTimeout/2)
	defer cancel()
	if err := new(child).watchSocketFile(ctx, inactiveSocket{}, os.Getpid()); err == nil {
		t.Error("the edge kept waiting")
	}
}
