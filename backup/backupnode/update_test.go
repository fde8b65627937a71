package backupnode

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/volumes/pool"
)

func updateRequest(job string, version, index int) *api.VolumeDataRequest {
	return &api.VolumeDataRequest{
		PoolID: "a", Action: api.VolumeUpdateSnapshot, Snapshot: fmt.Sprint("update-web-", version), Job: job,
		Deployment: fmt.Sprint(job, version), Index: uint64(index),
	}
}

func takeUpdate(t *testing.T, m *Manager, req *api.VolumeDataRequest) api.VolumeSnapshot {
	t.Helper()
	time.Sleep(time.Second)
	taken, err := m.Snapshots(t.Context(), req)
	if err != nil || len(taken) != 2 || taken[0].Time != taken[1].Time {
		t.Fatalf("got %+v (%v), want two snapshots of one instant", taken, err)
	}
	return taken[0]
}

func TestOnlyALaterRequestReplacesAnUpdateSnapshot(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		m := newManager(t)
		first := takeUpdate(t, m, updateRequest("default/web", 1, 10))
		second := takeUpdate(t, m, updateRequest("default/web", 1, 20))
		if second.ID == first.ID || second.Name != first.Name {
			t.Errorf("a later request replaced %+v with %+v", first, second)
		}

		if _, err := m.Snapshots(t.Context(), updateRequest("default/web", 1, 10)); !errors.Is(err, api.ErrConflict) {
			t.Errorf("a delayed request: got %v", err)
		}
		if again := takeUpdate(t, m, updateRequest("default/web", 1, 20)); again.ID != second.ID {
			t.Errorf("a repeated request replaced %+v with %+v", second, again)
		}
		wantSnapshots(t, m, "b", 1)

		if other := takeUpdate(t, m, updateRequest("shop/web", 1, 5)); other.Name != "update-web-1-2" {
			t.Errorf("a job of the same name got %+v", other)
		}
		wantSnapshots(t, m, "b", 2)
	})
}

func TestUpdatesDeleteOnlyTheSnapshotsOfTheirJob(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		m := newManager(t)
		_, err := m.Pools.Pool().Snapshot(t.Context(), "b", pool.Snapshot{Name: "auto-1", Kind: pool.Scheduled,
			Schedule: "every 1h0m0s"})
		must(t, err)
		takeUpdate(t, m, updateRequest("shop/web", 0, 1))
		for version := 1; version <= 6; version++ {
			req := updateRequest("default/web", version, version)
			req.Keep = "update-web-2"
			takeUpdate(t, m, req)
		}

		v, err := m.Pools.Pool().Volume(t.Context(), "b")
		must(t, err)
		var got []string
		for _, s := range v.Snapshots {
			got = append(got, s.Name)
		}
		want := []string{"auto-1", "update-web-0", "update-web-2", "update-web-5", "update-web-6"}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestRequestsSpareTheSnapshotsThatVersionsRelyOn(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		m := newManager(t)
		for _, version := range []int{1, 2, 4} {
			takeUpdate(t, m, updateRequest("default/web", version, version))
		}

		late := updateRequest("default/web", 3, 3)
		late.Keep = "update-web-2 update-web-1"
		takeUpdate(t, m, late)
		wantSnapshots(t, m, "b", 4)

		partial := updateRequest("default/web", 4, 5)
		partial.Except = "b"
		if taken, err := m.Snapshots(t.Context(), partial); err != nil || len(taken) != 1 || taken[0].PoolID != "a" {
			t.Errorf("got %+v (%v), want only a snapshot of a", taken, err)
		}
	})
}
