package sched

import (
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func periodicParent(c *st.Cluster) {
	j := c.AddJob("nightly")
	j.Periodic, j.Runs = &state.Periodic{Spec: "* * * * *", Enabled: true}, &state.Runs{Until: c.Now/1e9 - 120}
	c.Job.ParentID = j.ID
}

func TestPassiveFilter(t *testing.T) {
	waits := func(c *st.Cluster) bool {
		spec := newGroupSpec(c.Job, &c.Job.TaskGroups[0]).withVolumes(c.Snapshot())
		n := &candidateNode{freeNode: freeNode{fleetNode: &fleetNode{node: c.Node("c")}}}
		return passiveFilter{}.rejects(spec, n) != nil
	}
	forced := func(c *st.Cluster) { c.Job.SubmitTime += int64(time.Second) }
	share := func(kind string) st.Change {
		return func(c *st.Cluster) {
			c.Volume.NodeID, c.Volume.Pool, c.Volume.Network = "", nil, &state.NetworkVolume{Type: kind}
		}
	}
	inlineShare := func(c *st.Cluster) {
		block := map[string]any{"type": "nfs"}
		for _, key := range []string{"options", "driver_config", "volume_options", "mount"} {
			block = map[string]any{key: []any{block}}
		}
		c.Job.TaskGroups[0].Tasks[0].Config = block
	}
	byName := func(c *st.Cluster) {
		g := &c.Job.TaskGroups[0]
		g.Volumes, g.Tasks[0].VolumeMounts = nil, nil
		g.Tasks[0].Config = map[string]any{"volumes": []any{"data:/data"}}
	}
	command := func(c *st.Cluster) {
		parent := c.AddJob("shop")
		parent.SubmitTime += int64(time.Second) // it was scaled after the restore
		c.Job.ParentID, c.Job.OneOff = parent.ID, &state.OneOff{Kind: state.OneOffBefore}
	}
	hook := func(c *st.Cluster) {
		c.Job.Type, c.Job.TaskGroups[0].Pod = state.JobTypeBatch, &state.Pod{Hooks: []string{state.HookPreUpgrade}}
	}
	nfs, smb := share(state.VolumeTypeNFS), share(state.VolumeTypeSMB)

	mode := func(mode string) st.Change {
		return func(c *st.Cluster) { c.Job.TaskGroups[0].Networks = []state.Network{{Mode: mode}} }
	}

	st.Check(t, st.All(st.Restored, mode(state.NetworkBridge)), waits, st.Cases[bool]{
		true: {
			"CSI volume": st.All(st.Passive, st.CSIVolume), "unfinished run": st.All(st.Passive, periodicParent),
			"NFS": st.All(st.Passive, nfs), "SMB": st.All(st.Passive, smb),
			"inline share": st.All(st.Passive, inlineShare), "share by name": st.All(st.Passive, nfs, byName),
			"unfinished command": st.All(st.Passive, command), "unfinished hook": st.All(st.Passive, hook),
			"host network": st.All(st.Passive, mode(state.NetworkHost)),
		},
		false: {
			"active on the host": mode(state.NetworkHost), "no network": st.All(st.Passive, mode(state.NetworkNone)),
			"active with shares": st.All(nfs, inlineShare),
			"active":             st.CSIVolume, "pool volume": st.Passive,
			"forced run":  st.All(st.Passive, periodicParent, forced),
			"new command": st.All(st.Passive, command, forced), "new hook": st.All(st.Passive, hook, forced),
		},
	})
}

func TestPassiveClusterLaunchesNothing(t *testing.T) {
	launches := func(c *st.Cluster) int {
		cmds, _ := new(Calendar).Launches(c.Snapshot(), c.Now, c.Now)
		return len(cmds)
	}
	st.Check(t, periodicParent, launches, st.Cases[int]{1: {"active": nil}, 0: {"passive": st.Passive}})
}
