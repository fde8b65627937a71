package main

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

func TestApplyConvertsDirectoryWithCapacity(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		req := api.VolumeCreateRequest{Name: "shop_data", Type: api.VolumeTypeCreated}
		if _, err := h.api.CreateVolume(t.Context(), req, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)

		h.file("compose.yml", "{name: shop, services: {web: {image: app:1, volumes: ['data:/data']}}, "+
			"volumes: {data: {x-drover: {capacity: 64MiB}}}}")
		h.pipe("", "apply -f $TMP/compose.yml --wait", 0, "")

		v, _, err := h.api.Volume(t.Context(), "shop_data", api.QueryOptions{})
		if err != nil || v.PoolMB() != 64 || v.Pool.Grows {
			t.Errorf("the volume is %+v; error: %v", v, err)
		}
	})
}

func TestDeployCreatesOnlyNewVolumes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		h.pipe("", "volume create files --type created", 0, "")
		h.pipe("", "deploy app:1 --detach --volume files:/files", 0, "")
		h.pipe("", "deploy --name app --detach --volume db:/db", 0, "")

		j, _, err := h.api.Job(t.Context(), "app", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		got := j.TaskGroups[0].Volumes
		if got["files"].Create || !got["db"].Create || got["db"].CapacityMB != 0 {
			t.Errorf("the job requests %+v, want it to create only db, without a capacity", got)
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
