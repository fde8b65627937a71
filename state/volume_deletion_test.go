package state_test

import (
	"slices"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// changes reports whether a command changes any row.
func changes(cmd state.Command) func(*st.Cluster) bool {
	return func(c *st.Cluster) bool { return c.After(cmd).Hash() != c.Snapshot().Hash() }
}

func deletes(force bool) func(*st.Cluster) bool {
	return changes(state.DeleteVolume{Name: "data", Force: force})
}

func directory(c *st.Cluster) {
	st.NoSingleton(c)
	c.Volume.Pool, c.Volume.Dir = nil, "first"
	c.Node("a").HostVolumes = map[string]state.HostVolume{"data": {Made: true}}
}

func namedVolume(c *st.Cluster) {
	c.Delete(c.Volume)
	c.Add(&state.VolumeOwner{Name: "data", Key: "data", Namespace: state.NamespaceDefault, Nodes: []string{"a"}})
}

func share(c *st.Cluster) {
	st.NoSingleton(c)
	c.Volume.NodeID, c.Volume.Pool, c.Volume.Network = "", nil, &state.NetworkVolume{Type: state.VolumeTypeNFS}
}

func restoring(c *st.Cluster) { c.Add(&state.VolumeRestore{Key: "data"}) }

func copying(c *st.Cluster) { c.Volume.Copy = &state.VolumeCopy{NodeID: "b", Dir: "second"} }

func directoryMissing(c *st.Cluster) { c.Volume.Missing = true }

func TestVolumeInUseIsNotDeleted(t *testing.T) {
	for name, kind := range map[string]st.Change{
		"pool": nil, "directory": directory, "named": namedVolume, "share": share, "CSI": st.CSIVolume,
	} {
		t.Run(name, func(t *testing.T) {
			for _, force := range []bool{false, true} {
				st.Check(t, kind, deletes(force), st.Cases[bool]{
					true: {"unused": st.Exited},
					false: {
						"running":        nil,
						"reading":        st.ReadOnly,
						"stopping":       st.Stopping,
						"may be running": st.All(st.Stopping, st.Disconnected("a")),
						"being restored": st.All(st.Exited, restoring),
					},
				})
			}

			st.Check(t, kind, deletes(false), st.Cases[bool]{false: {"node down": st.Down("a")}})
			st.Check(t, kind, deletes(true), st.Cases[bool]{name != "CSI": {"node down, forced": st.Down("a")}})
		})
	}
}

func TestDeletionOfADamagedVolumeNeedsForce(t *testing.T) {
	noReplica := func(c *st.Cluster) { c.Member("b").Status.Generation = 0 }
	damaged := map[string]st.Change{
		"newer data":      st.All(st.Exited, st.Ahead("b")),
		"only image lost": st.All(st.ImageMissing, noReplica),
		"directory lost":  st.All(directory, directoryMissing),
	}

	st.Check(t, nil, deletes(false), st.Cases[bool]{false: damaged})
	st.Check(t, nil, deletes(true), st.Cases[bool]{
		true:  damaged,
		false: {"in use with a replica": st.ImageMissing, "in use and intact": noReplica},
	})
}

func TestDeletedVolumeStaysUntilItsDataIsGone(t *testing.T) {
	stays := func(c *st.Cluster) bool {
		return c.After(state.DeleteVolume{Name: "data", Force: true}).Volume("data") != nil
	}
	st.Check(t, st.Exited, stays, st.Cases[bool]{
		true:  {"pool": nil, "directory": directory, "replica": st.Down("a")},
		false: {"lost pool": st.All(st.Down("a"), st.Down("b")), "lost directory": st.All(directory, st.Down("a"))},
	})
}

func TestJobsWaitForTheDataOfALostVolume(t *testing.T) {
	waits := func(c *st.Cluster) bool {
		return c.After(state.DeleteVolume{Name: "data", Force: true}).AwaitsData("data")
	}
	st.Check(t, st.Exited, waits, st.Cases[bool]{
		false: {"intact pool": nil, "intact directory": directory},
		true: {
			"missing image":     st.ImageMissing,
			"missing directory": st.All(directory, directoryMissing),
			"node down":         st.All(directory, st.Down("a")),
		},
	})
}

func TestOnlyAnIdleDirectoryIsCopied(t *testing.T) {
	move := state.MoveVolume{Name: "data", To: state.VolumeDir{NodeID: "b", Dir: "third"}}
	for _, cmd := range []state.Command{move, state.ConvertVolume{Name: "data", ID: "id", CapacityMB: 100}} {
		st.Check(t, st.All(directory, st.Exited), changes(cmd), st.Cases[bool]{
			true: {"idle": nil},
			false: {
				"in use":          st.Stopping,
				"node down":       st.Down("a"),
				"being copied":    copying,
				"deleted":         func(c *st.Cluster) { c.Volume.Deleted = true },
				"may be outdated": func(c *st.Cluster) { c.Volume.Sent = true },
			},
		})
	}
}

func TestSourceIsDeletedOnlyAfterItsCopy(t *testing.T) {
	deletesSource := func(cmd state.Command) func(*st.Cluster) bool {
		return func(c *st.Cluster) bool {
			return slices.Contains(c.After(cmd).Volume("data").Old, state.VolumeDir{NodeID: "a", Dir: "first"})
		}
	}

	for name, report := range map[string]state.TendVolume{
		"complete": {Dir: "second", Path: "/second"},
		"progress": {Dir: "second", Copied: 1},
		"failed":   {Dir: "second", Path: "/second", Problem: "EIO"},
		"canceled": {Dir: "earlier", Path: "/earlier"},
	} {
		report.Term, report.Name = st.Term, "data"
		st.Check(t, directory, deletesSource(report), st.Cases[bool]{name == "complete": {name: copying}})
	}

	converting := func(c *st.Cluster) { c.Volume.Dir, c.Volume.Pool.Created = "first", false }
	for name, report := range map[string]state.PoolReport{
		"converted":   {ID: "data", Status: state.PoolStatus{Epoch: 1, Generation: 2, Ready: true}},
		"converting":  {ID: "data", Status: state.PoolStatus{Epoch: 1, Generation: 2}},
		"other image": {ID: "other", Status: state.PoolStatus{Epoch: 1, Generation: 2, Ready: true}},
	} {
		report.Key = "data"
		cmd := state.ReportPoolVolumes{Term: st.Term, NodeID: "a", Reports: []state.PoolReport{report}}
		st.Check(t, converting, deletesSource(cmd), st.Cases[bool]{name == "converted": {name: nil}})
	}
}

func TestNewVolumeReplacesNoData(t *testing.T) {
	create := state.CreateVolume{Volume: &state.Volume{
		Name: "data", Copy: &state.VolumeCopy{NodeID: "c", Dir: "new"},
		Pool: &state.PoolVolume{ID: "new", CapacityMB: 1},
	}}
	noNode := func(c *st.Cluster) { c.Volume.NodeID = "" }
	shared := &state.VolumeOwner{Name: "data", Key: "data", Namespace: "team", SharedWith: []string{"default"}}

	st.Check(t, nil, changes(create), st.Cases[bool]{
		true: {"unused name": st.Stateless},
		false: {
			"pool":            nil,
			"share":           share,
			"named":           namedVolume,
			"host volume":     st.All(hostVolume(false), st.Stateless),
			"being created":   st.All(directory, noNode, copying),
			"being deleted":   st.All(noNode, func(c *st.Cluster) { c.Volume.Deleted = true }),
			"being restored":  st.All(st.Stateless, restoring),
			"of another team": st.All(st.Stateless, st.Row(shared)),
			"same image":      st.All(st.Stateless, func(c *st.Cluster) { c.AddVolume("new") }),
		},
	})

	convert := state.ConvertVolume{Name: "data", ID: "new", CapacityMB: 100}
	st.Check(t, st.Exited, changes(convert), st.Cases[bool]{false: {"converted twice": nil}})
	convert.ID = "a/b"
	st.Check(t, st.Exited, changes(convert), st.Cases[bool]{false: {"no file name": directory}})
}
