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
		const project = "{name: p, services: {web: {image: " + kubeImage + ", scale: 2, volumes: [./icon:/icon:ro]}}}"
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

		// A pipeline applies other edits, and says which it cannot.
		pipeline := apply + " --token " + h.must("acl", "token", "create", "--policy", "ci", "-t", "{{.SecretID}}")
		h.file("compose.yml", strings.Replace(project, "volumes", "user: a, volumes", 1))
		h.pipe("", pipeline, 0, "")
		h.file("icon", "fourth\x00")
		if x := h.pipe("", pipeline, 1, "keeps its earlier copy of icon"); strings.Contains(x.all(), "all replicas") {
			t.Errorf("an edit repeats a note:\n%s", x.all())
		}

		if err := os.Remove(filepath.Join(h.tmp, "icon")); err != nil {
			t.Fatal(err)
		}
		if x := h.pipe("", apply, 0, "keeps the files that it has"); strings.Contains(x.all(), "p_icon") {
			t.Errorf("a note names a volume that is not used:\n%s", x.all())
		}
		h.wantJobs("default/p:3")

		h.wait("one volume for each version", func(ctx context.Context) error {
			if all, _, err := h.api.Volumes(ctx, api.QueryOptions{}); err != nil || len(all) != 3 {
				return fmt.Errorf("got %d, %w", len(all), err)
			}
			return nil
		})

		// Without :ro, the service would get the copy that an earlier release made.
		h.must("volume", "create", "p_icon")
		h.file("icon", "third\x00")
		h.file("compose.yml", strings.Replace(project, ":ro", "", 1))
		h.pipe("", apply, 1, `older files in volume "p_icon"`)

		if x := h.pipe("", "job delete --volumes --yes p", 0, ""); strings.Count(x.all(), "Deleting volume") != 3 {
			t.Errorf("want all copies deleted, got:\n%s", x.all())
		}
	})
}

// A stored job may have its files in a volume that was filled once.
func TestReadOnlyMountLeavesFilledVolumeIntact(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const apply = "apply -f $TMP/compose.yml"
		const project = "{name: p, services: {web: {image: " + kubeImage + ", volumes: [./icon:/icon:ro]}}}"
		h.file("compose.yml", project)
		h.file("icon", "\x00")
		h.must("volume", "create", "p_icon")
		stored := h.converted(strings.Replace(project, ":ro", "", 1))
		h.must("apply", "--stack", "p", "-f", h.file("p.hcl", string(stored.Job)))

		// The node runs no containers, so the apply would find no place for the copy.
		req := api.VolumeCreateRequest{Name: h.converted(project).Fills[0].Volume, Unfilled: true}
		if _, err := h.api.CreateVolume(t.Context(), req, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}

		h.pipe("", apply, 1, "would lose the volume p_icon")
		h.pipe("", apply+" --prune", 0, `no longer mounts volume "p_icon"`)
		h.pipe("", apply, 0, "unchanged")
		h.wantJobs("default/p:1")
		h.must("volume", "status", "p_icon")
	})
}
