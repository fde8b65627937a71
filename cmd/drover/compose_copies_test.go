package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

func TestReadOnlyFileFollowsProject(t *testing.T) {
	tier.Slow(t, "waits for a node to create volumes")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const apply = "apply -f $TMP/compose.yml"
		const project = "{name: p, services: {web: {image: " + kubeImage + ", volumes: [./icon:/icon:ro]}}}"
		h.file("compose.yml", project)

		// The node runs no containers, so the apply would find no place for a volume.
		create := func(name string) {
			req := api.VolumeCreateRequest{Name: name, Unfilled: true}
			if _, err := h.api.CreateVolume(t.Context(), req, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		create("p.copy/unused")

		for _, text := range []string{"first", "second", "third"} {
			h.file("icon", text+"\x00")
			create(h.converted(project).Fills[0].Volume)
			if x := h.pipe("", apply, 0, "Filled volume"); strings.Contains(x.all(), "no longer mounts") {
				t.Errorf("got a warning:\n%s", x.all())
			}
		}
		h.pipe("", apply, 0, "unchanged")
		h.wantJobs("default/p:2")

		if err := os.Remove(filepath.Join(h.tmp, "icon")); err != nil {
			t.Fatal(err)
		}
		h.pipe("", apply+" --dry-run", 0, `no longer mounts volume "p.copy/icon-`)

		h.wait("one volume for each version", func(ctx context.Context) error {
			if all, _, err := h.api.Volumes(ctx, api.QueryOptions{}); err != nil || len(all) != 3 {
				return fmt.Errorf("got %d, %w", len(all), err)
			}
			return nil
		})
	})
}
