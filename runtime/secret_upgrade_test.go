package runtime_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
)

// TestPullSecretOfEarlierVersionStays tests a task that version 0.5.0 has started with the files of a secret that only
// its auth block uses. They stay until the task restarts.
func TestPullSecretOfEarlierVersionStays(t *testing.T) {
	withStartInputs(t, func(t *testing.T, h *harness, _ *startInputs) {
		as := withSecretBlock(plainSecret, conf{"image": "app", "auth": conf{"password": "${secret.s.key}"}})
		h.run(as)
		h.kill()

		dir, digests := filepath.Join(h.dir, "allocs", allocID), []string{"json", "env"}
		files := map[string]string{"a/secrets/s.json": `{"key":"first"}`, "a/secrets/.s.env": `secret.s.key="first"`}
		_, err := runtime.SwapDigests(dir, "a", digests)
		for name, text := range files {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}

		h.open()
		h.run(as)
		h.sleep(time.Minute)
		h.wantStartsAndError(1, "")
		for name, text := range files {
			h.wantFile(name, text)
		}
		if got, err := runtime.SwapDigests(dir, "a", digests); !slices.Equal(got, digests) {
			t.Errorf("got the digests %q (%v), want %q", got, err, digests)
		}

		if err := h.runner.RestartAlloc(t.Context(), allocID, ""); err != nil {
			t.Fatal(err)
		}
		h.sleep(time.Minute)
		h.wantFile("a/secrets/s.json", "{}")
	})
}
