package main

import (
	"testing"

	"github.com/drover-io/drover/api"
)

func TestApplyRefusesCapacityOfDirectory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		h.pipe("", "volume create shop_data", 0, "")

		// No service writes to the volume, so the job lists no snapshot that the cluster could refuse.
		h.file("compose.yml", "{name: shop, services: {web: {image: app:1, volumes: ['data:/data:ro']}}, "+
			"volumes: {data: {x-drover: {capacity: 64MiB}}}}")
		h.pipe("", "apply -f $TMP/compose.yml", 1, "\n    drover volume convert shop_data --capacity 64MiB\n")
		h.pipe("", "job status shop", 1, "")
	})
}

func TestDeployListsOnlyPoolVolumes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		h.pipe("", "volume create files", 0, "")
		h.pipe("", "deploy app:1 --detach --volume files:/files", 0, "")
		h.pipe("", "deploy --name app --detach --volume db:/db", 0, "")

		j, _, err := h.api.Job(t.Context(), "app", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if got := j.TaskGroups[0].Update.SnapshotVolumes(); len(got) != 1 || got[0] != "db" {
			t.Errorf("the job takes snapshots of %q, want only db", got)
		}
	})
}

func TestDeployKeepsUpdateFlags(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		h.pipe("", "deploy app:1 --detach --volume /data --revert-data --auto-update 72h", 0, "")
		h.pipe("", "deploy --name app --env A=b --print", 0, "revert_data      = true\n")
		h.pipe("", "deploy --name app --env A=b --print", 0, `image_age        = "72h"`)
		h.pipe("", "deploy --name app --auto-update=-1h", 1, "must not be negative")
	})
}
