package offsite

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

func (c *testCluster) join(id string, named ...string) {
	c.apply(state.RegisterNode{Node: &state.Node{ID: id, Name: id, Datacenter: "dc1", NodePool: "default",
		PeerAddr: id, HostIP: "10.0.0." + id[1:], Level: state.MaxLevel, Boot: 1, NamedVolumes: named,
		Resources: state.NodeResources{PoolMB: 1000}}})
}

// restoreCluster continues with the state that `up --restore --lost-nodes` creates on a node.
func (c *testCluster) restoreCluster(on string, saved ...state.BackupVolume) {
	var file bytes.Buffer
	self := state.TrustedNode{NodeID: on, Server: true}
	secured := c.snap().WithKeyring(state.Keyring{})
	restored, err := secured.WithRestores(&state.Backup{ID: "1", Volumes: saved}, self, true)
	c.ok(err)
	c.ok(errors.Join(restored.Recovered(on, c.snap().Generation()+1).Save(&file), c.cfg.Store.Restore(&file)))
	c.apply(state.Lead{NodeID: on})
}

func (c *testCluster) place(r *state.VolumeRestore, on string) {
	c.apply(state.PlaceRestores{Term: 1, Restores: []state.RestoreRef{r.Ref()}, NodeID: on})
}

func TestRestoreStartsInAnIdleCluster(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.addVolume("db", nil)
	c.apply(state.ChangeBackups{Term: 1, Add: &state.Backup{ID: "1"}})

	simtime.Test(t, func(t *testing.T) {
		var loop sync.WaitGroup
		defer loop.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		loop.Go(func() { _ = c.RunRestores(ctx) }) // it returns the error of ctx
		time.Sleep(time.Minute)

		err := c.commit(ctx, state.StartRestore{Namespace: "default", Name: "db", Backup: "1"})
		time.Sleep(restorePoll)
		if err != nil || c.snap().VolumeRestores()[0].Problem != "backup 1 does not have the volume" {
			t.Errorf("the leader has not looked at the restore; error %v", err)
		}
	})
}

func TestMovedDirectoryWinsOverTheBackup(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.addVolume("db", nil)
	c.join("n2")
	c.restoreCluster("n2", state.BackupVolume{Key: "db", Snapshot: "s", Time: 7})

	survivor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var order api.VolumeOrder
		if json.NewDecoder(r.Body).Decode(&order) == nil && order.Check && order.After == 7 {
			_ = json.NewEncoder(w).Encode(api.VolumeWork{Done: true, Path: "/data/moved"}) // the result is checked
		}
	}))
	defer survivor.Close()
	client, err := api.New(api.Config{Addr: survivor.URL})
	c.ok(err)
	c.cfg.Peer = func(string) *api.Client { return client }

	c.placeRestores(t.Context())
	if v := c.snap().Volume("db"); v.NodeID != "n2" || v.Dir != "moved" || c.snap().AwaitsData("db") {
		t.Errorf("got %+v, want the directory on n2", v)
	}
}

func TestLostVolumeNamesItsBackup(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.addVolume("db", nil)
	b := &state.Backup{ID: "1", Volumes: []state.BackupVolume{{Namespace: "default", Name: "db", Snapshot: "s"}}}
	c.apply(state.ChangeBackups{Term: 1, Add: b}, state.NoteVolumeDir{Term: 1, Key: "db", Dir: "db", Missing: true},
		state.DeleteVolume{Name: "db", Force: true})

	trouble := c.snap().VolumeTrouble(c.snap().Node("n1"), state.JobKey{Namespace: "default"}, "", 0,
		&state.VolumeRequest{Type: "host", Source: "db"})
	c.fails(errors.New(trouble.Remedy), "drover backup restore --volume db")
}

func TestRestoredNamedVolumeSurvivesTheNextDisaster(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.join("n2", "db")
	c.join("n3", "db")
	c.restoreCluster("n1", state.BackupVolume{Key: "db", NodeID: "n2", Snapshot: "first"})
	r := c.snap().VolumeRestores()[0]
	c.place(r, "n1")
	c.apply(state.UpdateRestore{Term: 1, Restore: r.Ref(), Op: state.RestoreComplete, Time: 1,
		Target: state.RestoreTarget{NodeID: "n1", Settled: true}})
	if err := units(c.snap())[0].check(c.snap()); err != nil {
		t.Errorf("the data on n1 is not saved while that of n3 waits for a node: %v", err)
	}

	c.restoreCluster("n4", state.BackupVolume{Key: "db", NodeID: "n1", Error: "node n1 is down"})
	if got := c.snap().VolumeRestores()[0]; got.Origin != "n1" || got.From.Snapshot != "first" {
		t.Errorf("got %+v, want the data that n1 was restored from", got)
	}
}

func TestConvertedVolumeHasOneEntryWhileItWaits(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.addVolume("db", nil)
	named := state.BackupVolume{Key: "db", Type: api.VolumeTypeNamed, Repository: "a", Snapshot: "old", Time: 1}
	created := state.BackupVolume{Key: "db", Type: api.VolumeTypeCreated, Repository: "b", Snapshot: "new", Time: 2}
	c.restoreCluster("n2", created, named)

	if got := c.snap().VolumeRestores()[0].From; got != created {
		t.Errorf("the volume is restored from %+v", got)
	}
	if got := (history{"a": named, "b": created}).awaited(c.snap(), []state.BackupVolume{created}); len(got) > 0 {
		t.Errorf("the backup also lists %+v", got)
	}
}

func TestRequestedRestoreAdoptsNoImage(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.join("n2")
	c.restoreCluster("n2")
	c.apply(state.ChangeBackups{Term: 1, Add: &state.Backup{ID: "1"}}, state.StartRestore{Namespace: "default",
		Name: "db", Backup: "1", From: state.BackupVolume{Type: api.VolumeTypePool, CapacityMB: 100}})
	c.place(c.snap().VolumeRestores()[0], "n2")

	orphan := &state.PoolReport{Key: "db", ID: "orphan", Status: state.PoolStatus{Generation: 1}}
	during := c.snap().AdoptsImage(orphan)
	c.apply(state.CancelRestore{Key: "db", Time: 1})
	if after := c.snap().AdoptsImage(orphan); during || !after {
		t.Errorf("the image is adopted during the restore: %t; afterwards: %t", during, after)
	}
}

func TestSavedVolumeBelongsToItsNamespace(t *testing.T) {
	c := newTestCluster(t, "prod")
	v := &state.Volume{Name: "db", Namespace: "shop", Copy: &state.VolumeCopy{NodeID: "n1", Dir: "db"}}
	c.apply(state.CreateVolume{Volume: v})
	if entry := units(c.snap())[0].locate(c.snap())[0].entry; c.snap().OfDeletedNamespace(entry) {
		t.Errorf("its team could not restore %+v", entry)
	}
}
