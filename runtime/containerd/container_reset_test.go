package containerd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/runtime"
)

func TestResetKeepsTheWritableLayer(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		d := h.driver(t, "n-reset")
		spec := h.task(t, d, "write", "/notes", "first")
		spec.Config["docker_defaults"] = true
		if exit, out := run(t, d, spec); !exit.Success() {
			t.Fatalf("got %+v: %s", exit, out)
		}

		hasNotes := func() bool {
			noError(t, os.Truncate(spec.Stdout, 0))
			spec.Config["args"] = anys([]string{"cat", "/notes"})
			_, out := run(t, d, spec)
			return strings.Contains(out, "first")
		}

		noError(t, d.Reset(t.Context(), spec.ID))
		s, ctx, err := d.session(t.Context())
		noError(t, err)
		noError(t, d.sweep(ctx, s, time.Now().Add(time.Hour)))
		if got, err := d.State(t.Context(), spec.ID); got != runtime.RunCreated {
			t.Errorf("the state after a reset is %v, %v", got, err)
		}
		if size, err := d.LayerBytes(t.Context(), spec.ID); size == 0 {
			t.Errorf("the layer does not count: %v", err)
		}
		if !hasNotes() {
			t.Error("a reset has deleted the file")
		}

		spec.Config["entrypoint"] = anys([]string{"/missing"})
		if _, err := d.Start(t.Context(), spec); err == nil {
			t.Fatal("a missing program has started")
		}
		delete(spec.Config, "entrypoint")
		spec.Secret = true // changes the options of the runtime
		if !hasNotes() {
			t.Error("a failed start has deleted the file")
		}

		other, err := image.Build(os.Getenv(daemonEnv), image.Config{})
		noError(t, err)
		file := filepath.Join(h.dir, "other.tar")
		noError(t, image.WriteTar(other, file, "example.test/other:1"))
		name, err := d.EnsureImage(t.Context(), runtime.TaskSpec{Config: map[string]any{"image": "file://" + file}})
		noError(t, err)
		img, err := s.GetImage(ctx, name)
		noError(t, err)

		noError(t, d.Reset(t.Context(), spec.ID))
		noError(t, d.removeIfOutdated(ctx, s, containerID(spec.ID), img))
		if hasNotes() {
			t.Error("the file has outlasted its image")
		}
	})
}
