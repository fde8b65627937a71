package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

// TestScheduledSnapshotIsListedAndRestored checks that `operator snapshot list` shows a scheduled snapshot, and that
// `operator snapshot restore` accepts it.
func TestScheduledSnapshotIsListedAndRestored(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		var path string
		h.wait("a snapshot", func(ctx context.Context) error {
			v, err := h.api.SnapshotFiles(ctx, api.AgentRef{})
			if err == nil && len(v.Files) == 0 {
				err = errors.New("none yet")
			}
			if err == nil {
				path = v.Files[0].Path
			}
			return err
		})
		lines := strings.Split(h.must("operator", "snapshot", "list"), "\n")
		if !strings.HasPrefix(lines[0], "Server  Taken ") || !strings.HasPrefix(lines[1], "n1 ") ||
			!strings.HasSuffix(lines[1], path) || len(lines) != 3 {
			t.Errorf("%q", lines)
		}
		if out := h.must("operator", "snapshot", "restore", "--yes", path); !strings.Contains(out, " from "+path) {
			t.Error(out)
		}
	})
}
