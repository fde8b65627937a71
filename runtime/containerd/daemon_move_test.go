package containerd

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/runtime"
)

func TestFirstChoice(t *testing.T) {
	h := installedHost(t)
	d := h.driver(t, "old")
	spec := h.task(t, d, "sleep")
	start(t, d, spec)

	for node, want := range map[string]string{"new": embeddedName, "old": h.address} {
		cfg := Config{NodeID: node, DataDir: h.dir, Namespace: d.cfg.Namespace}
		if got := firstChoice(t.Context(), cfg, h.address); got != want {
			t.Errorf("the %s node uses %s, want %s", node, got, want)
		}
	}
}

func TestMoveKeepsImportedImages(t *testing.T) {
	h := installedHost(t)
	d := h.driver(t, "n")
	archive := dockerSave(t, map[string]v1.Image{"team/probe:1": uniqueImage(t, h, "moved")})
	imported, err := d.ImportImage(t.Context(), bytes.NewReader(archive), "")
	noError(t, err)

	cfg := d.cfg
	cfg.Address = ""
	noError(t, replaceFile(d.conn.choiceFile(), []byte(h.address+"\n")))
	daemon := NewDaemon(DaemonConfig{Dir: cfg.dir()})
	t.Cleanup(func() { noError(t, errors.Join(daemon.Stop(context.Background()), daemon.Purge())) })

	refused := errors.New("the tasks do not stop")
	_, err = MoveToBuiltIn(t.Context(), cfg, func() error { return refused })
	if !errors.Is(err, refused) || AbandonHost(cfg) == nil || AdoptedAddress(cfg) != h.address {
		t.Fatalf("the node has left the host's daemon: %v", err)
	}
	count, err := MoveToBuiltIn(t.Context(), cfg, func() error { return nil })
	if err != nil || count != 1 || AdoptedAddress(cfg) != "" {
		t.Fatalf("MoveToBuiltIn() = %d, %v", count, err)
	}

	h.kill(t)
	moved := h.driver(t, "n", func(c *Config) { c.Address = "" })
	if held, err := moved.HeldImages(t.Context()); err != nil || len(held) != 1 {
		t.Fatalf("HeldImages() = %v, %v", held, err)
	}
	moved.UseImages(&fakeCluster{known: map[string]*runtime.ClusterImage{"team/probe:1": {Image: imported[0]}}})
	spec := h.task(t, moved, "exit", "6")
	spec.Config["image"] = "team/probe:1"
	if exit, _ := run(t, moved, spec); exit.Code != 6 {
		t.Errorf("exit %+v", exit)
	}
}

func TestMoveWithoutHostDaemon(t *testing.T) {
	cfg := Config{NodeID: "n", DataDir: t.TempDir(), Logger: hclog.NewNullLogger()}
	if _, err := MoveToBuiltIn(t.Context(), cfg, nil); !errors.Is(err, ErrBuiltIn) {
		t.Errorf("on a new node: %v", err)
	}

	gone := filepath.Join(cfg.DataDir, "gone.sock")
	noError(t, replaceFile((&connection{cfg: cfg}).choiceFile(), []byte(gone+"\n")))
	_, err := MoveToBuiltIn(t.Context(), cfg, nil)
	if !errors.Is(err, runtime.ErrUnavailable) || AdoptedAddress(cfg) != gone {
		t.Errorf("the node has given up its images without consent: %v", err)
	}

	noError(t, AbandonHost(cfg))
	if text, err := os.ReadFile((&connection{cfg: cfg}).choiceFile()); string(text) != embeddedName+"\n" {
		t.Errorf("the recorded daemon is %q (%v)", text, err)
	}
}
