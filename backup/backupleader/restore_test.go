package backupleader

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/need"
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
	c.restoreState(on, true, saved...)
}

func (c *testCluster) restoreState(on string, lostNodes bool, saved ...state.BackupVolume) {
	var file bytes.Buffer
	self := state.TrustedNode{NodeID: on, Server: true}
	secured := c.snap().WithKeyring(state.Keyring{})
	restored, err := secured.WithRestores(&state.Backup{ID: "1", Volumes: saved}, self, lostNodes)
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
		if json.NewDecoder(r.Body).Decode(&order) == nil && order.Check && order.After <= 7 {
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
	c.apply(state.UpdateRestore{Term: 1, Restore: c.snap().VolumeRestores()[0].Ref(), Op: state.RestoreAbandon,
		Time: 1})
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

// newMovedCluster restores a cluster on n3 whose backup has the volume db on n1. dirs is what the nodes have now,
// with the suffix " sent" if a move has read it.
func newMovedCluster(t *testing.T, dirs map[string]string) *testCluster {
	c := newTestCluster(t, "prod")
	c.addVolume("db", nil)
	c.join("n2")
	c.join("n5")
	c.restoreState("n3", false, state.BackupVolume{Key: "db", Snapshot: "s"})

	c.cfg.Peer = func(id string) *api.Client {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var order api.VolumeOrder
			var work api.VolumeWork
			dir, sent := strings.CutSuffix(dirs[id], " sent")
			if json.NewDecoder(r.Body).Decode(&order) == nil && (order.Dir == "" || order.Dir == dir) {
				work.Path, work.Sent = dir, sent
			}
			_ = json.NewEncoder(w).Encode(work) // the result is checked
		}))
		t.Cleanup(node.Close)
		client, err := api.New(api.Config{Addr: node.URL})
		c.ok(err)
		return client
	}
	return c
}

func (c *testCluster) advanceRestores() {
	c.placeRestores(c.t.Context())
	for task := range restoreTasks(c.snap()) {
		_, err := c.advanceRestore(c.t.Context(), task)
		c.reportRestore(c.t.Context(), task.restore, err, false)
	}
}

func TestDirectoryIsFoundAlthoughItsFormerNodeReturns(t *testing.T) {
	for name, want := range map[string]state.VolumeDir{
		"not moved":           {NodeID: "n1", Dir: "db"},
		"moved":               {NodeID: "n2", Dir: "moved"},
		"moved and back":      {NodeID: "n1", Dir: "moved"},
		"moved to a new node": {NodeID: "n4", Dir: "moved"},
	} {
		c := newMovedCluster(t, map[string]string{want.NodeID: want.Dir})
		for _, id := range []string{"n1", "n2", "n4"} {
			c.join(id)
			c.advanceRestores()
		}
		if v := c.snap().Volume("db"); v.NodeID != want.NodeID || v.Dir != want.Dir || c.snap().MayHaveMoved("db") {
			t.Errorf("%s: got %+v, want %+v", name, v, want)
		}
	}
}

func TestSourceOfAMoveDoesNotWin(t *testing.T) {
	c := newMovedCluster(t, map[string]string{"n1": "db sent", "n2": "second sent", "n4": "third"})
	for _, id := range []string{"n1", "n2", "n5"} {
		c.join(id)
		c.advanceRestores()
		if !c.snap().AwaitsData("db") {
			t.Fatalf("after %s has joined, jobs may use %+v", id, c.snap().Volume("db"))
		}
	}
	c.fails(c.commit(t.Context(), state.MoveVolume{Name: "db", To: state.VolumeDir{NodeID: "n5", Dir: "x"}}), "newer")

	c.join("n4")
	c.advanceRestores()
	v := c.snap().Volume("db")
	if v.NodeID != "n4" || c.snap().AwaitsData("db") || !v.OtherCopyOn("n1").Declined || len(v.Old) > 0 {
		t.Errorf("got %+v, want the directory on n4, and the others kept", v)
	}
}

func TestSourceOfAFailedMoveCanBeChosen(t *testing.T) {
	c := newMovedCluster(t, map[string]string{"n1": "db sent"})
	c.join("n1")
	c.apply(state.RemoveLostNodes{})
	c.advanceRestores()
	c.fails(errors.New(c.snap().VolumeRestores()[0].Problem), "node n1 has sent the volume")

	c.fails(c.commit(t.Context(), state.AdoptDirectory{Key: "db", NodeID: "n2"}), "has no copy")
	c.apply(state.AdoptDirectory{Key: "db", NodeID: "n1"})
	if c.snap().AwaitsData("db") || c.snap().MayHaveMoved("db") {
		t.Error("jobs still wait")
	}
}

func TestCopyOnANewNodeHoldsBackTheRestore(t *testing.T) {
	for want, choice := range map[string][]state.Command{
		"n4": {state.AdoptDirectory{Key: "db", NodeID: "n4"}},
		"n1": {state.CancelRestore{Key: "db", Time: 1},
			state.StartRestore{Namespace: "default", Name: "db", Backup: "1"}},
	} {
		c := newMovedCluster(t, map[string]string{"n4": "moved"})
		c.join("n4")
		c.apply(state.RemoveLostNodes{}, state.ChangeBackups{Term: 1, Add: &state.Backup{ID: "1"}})
		c.advanceRestores()
		c.fails(errors.New(c.snap().VolumeRestores()[0].Problem), "node n4 has a copy")

		c.apply(choice...)
		if v := c.snap().Volume("db"); v.NodeID != want || v.OtherCopyOn("n4").Undecided() {
			t.Errorf("got %+v, want it on %s", v, want)
		}
	}
}

func TestMissingDirectoryIsNotGivenUpWhileANodeIsAwaited(t *testing.T) {
	c := newMovedCluster(t, nil)
	c.join("n1")
	c.advanceRestores()
	c.apply(state.NoteVolumeDir{Term: 1, Key: "db", Dir: "db", Missing: true})
	c.fails(errors.New(c.snap().VolumeRestores()[0].Problem), "moved to node n2 or n5")
	c.fails(c.commit(t.Context(), state.DeleteVolume{Name: "db", Force: true}), "being restored")

	c.apply(state.RemoveLostNodes{})
	c.advanceRestores()
	c.apply(state.DeleteVolume{Name: "db", Force: true})
}

func TestDirectoryOfARemovedNodeWaitsForTheOthers(t *testing.T) {
	c := newMovedCluster(t, nil)
	c.apply(state.RemoveNode{NodeID: "n1"})
	c.advanceRestores()
	c.fails(errors.New(c.snap().VolumeRestores()[0].Problem), "moved to node n2")
}

func TestRestoredCopyHasTheSettingsOfItsSource(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.join("n2")
	modes := []string{"single-node-single-writer"}
	policy := state.VolumePolicy{Replicas: 1, Snapshots: []state.SnapshotSchedule{{Every: time.Hour, Keep: 3}}}
	c.apply(state.CreateVolume{Volume: &state.Volume{Name: "db", AccessModes: modes,
		Copy: &state.VolumeCopy{NodeID: "n2", Dir: "db"},
		Pool: &state.PoolVolume{ID: "db", CapacityMB: 100, Policy: policy}}})

	c.apply(state.ChangeBackups{Term: 1, Add: &state.Backup{ID: "1"}},
		state.StartRestore{Namespace: "default", Name: "copy", Backup: "1", From: units(c.snap())[0][0].entry})
	c.place(c.snap().VolumeRestores()[0], "n2")
	v := c.snap().Volume("copy")
	if !reflect.DeepEqual(v.AccessModes, modes) || !reflect.DeepEqual(v.Pool.Policy, policy) {
		t.Errorf("got the modes %q and the policy %+v", v.AccessModes, v.Pool.Policy)
	}
}

func TestLocationStaysDuringARestore(t *testing.T) {
	need.Program(t, "restic")
	c, other := newTestCluster(t, "prod"), t.TempDir()
	c.edit(func(s *state.BackupSettings) { s.Location = "/gone" })
	c.apply(state.ChangeBackups{Term: 1, Location: "/gone", Add: &state.Backup{ID: "1"}},
		state.StartRestore{Namespace: "default", Name: "db", Backup: "1", From: state.BackupVolume{Snapshot: "s"}})

	c.fails(c.Disable(t.Context()), "--cancel --volume db")
	c.fails(c.Configure(t.Context(), api.BackupSettings{Location: other}, nil), "--cancel --volume db")
	if written, err := os.ReadDir(other); err != nil || len(written) > 0 {
		t.Errorf("the refused location has %v; error %v", written, err)
	}

	c.edit(func(s *state.BackupSettings) { s.Credentials.Sealed = []byte("new") })
	c.apply(state.CancelRestore{Key: "db", Time: 1})
	c.ok(c.Disable(t.Context()))
}

func TestRestoreBeyondTheQuotaSuggestsRaisingIt(t *testing.T) {
	c := newTestCluster(t, "prod")
	limit := state.QuotaLimit{RegionLimit: state.QuotaResources{Storage: state.QuotaStorage{HostVolumesMB: 1}}}
	c.apply(state.PutQuota{Quota: &state.Quota{Name: "small", Limits: []state.QuotaLimit{limit}}},
		state.PutNamespace{Namespace: &state.Namespace{Name: "shop", Quota: "small"}},
		state.ChangeBackups{Term: 1, Add: &state.Backup{ID: "1"}})

	c.fails(c.commit(t.Context(), state.StartRestore{Namespace: "shop", Name: "db", Backup: "1"}),
		"in use; delete a volume, or raise storage.host_volumes")
}
