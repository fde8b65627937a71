package statetest

import (
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// Change modifies a cluster. "The job", "the allocation" and "the volume" are the fields of Cluster.
type Change func(*Cluster)

// All applies changes in order, and skips those that are nil.
func All(changes ...Change) Change {
	return func(c *Cluster) {
		for _, change := range changes {
			if change != nil {
				change(c)
			}
		}
	}
}

// Row adds a row, see Cluster.Add.
func Row(row any) Change { return func(c *Cluster) { c.Add(row) } }

// Elapsed advances the time.
func Elapsed(d time.Duration) Change { return func(c *Cluster) { c.Now += int64(d) } }

// Restored starts a new restore generation.
func Restored(c *Cluster) { c.Generation, c.RestoredAt = c.Generation+1, c.Now }

// Passive makes the cluster a passive copy that node c has restored.
func Passive(c *Cluster) { c.passive = true }

// Ready marks a node as ready.
func Ready(id string) Change { return nodeStatus(id, state.NodeStatusReady, "") }

// Disconnected marks a node as disconnected.
func Disconnected(id string) Change { return nodeStatus(id, state.NodeStatusDisconnected, "") }

// Down marks a node as down.
func Down(id string) Change { return nodeStatus(id, state.NodeStatusDown, "") }

// Lost declares a node lost.
func Lost(id string) Change { return nodeStatus(id, state.NodeStatusDown, cause.DeclaredLost) }

// Removed marks a node as removed.
func Removed(id string) Change { return nodeStatus(id, state.NodeStatusDown, cause.Removed) }

func nodeStatus(id, status string, why cause.Code) Change {
	return func(c *Cluster) {
		n := c.Node(id)
		n.Status, n.StatusCause, n.StatusUpdatedAt = status, why, c.Now
	}
}

// Running undoes Stopping, Exited and Fenced.
func Running(c *Cluster) {
	c.Alloc.DesiredStatus, c.Alloc.ClientStatus = state.DesiredRun, state.ClientRunning
	c.Alloc.Fenced, c.Alloc.DesiredCause, c.Alloc.DesiredTime = false, nil, 0
}

// Stopping tells the allocation to stop, which its node has not confirmed.
func Stopping(c *Cluster) {
	Running(c)
	c.Alloc.DesiredStatus, c.Alloc.DesiredTime = state.DesiredStop, c.Now
}

// Exited makes the node report that the allocation is complete.
func Exited(c *Cluster) { c.Alloc.ClientStatus, c.Alloc.ClientModifyTime = state.ClientComplete, c.Now }

// Fenced lets the allocation's lease expire.
func Fenced(c *Cluster) {
	Stopping(c)
	c.Alloc.Fenced, c.Alloc.DesiredCause = true, &state.StopCause{Code: cause.Fenced}
}

// NoSingleton makes the job an ordinary service.
func NoSingleton(c *Cluster) { c.Job.TaskGroups[0].Singleton, c.Alloc.Singleton = false, false }

// Stateless leaves an ordinary service and no volume.
func Stateless(c *Cluster) {
	NoSingleton(c)
	c.Job.TaskGroups[0].Volumes = nil
	c.Delete(c.Volume)
}

// Request edits the job's request for the volume.
func Request(edit func(*state.VolumeRequest)) Change {
	return func(c *Cluster) {
		r := c.Job.TaskGroups[0].Volumes["data"]
		edit(&r)
		c.Job.TaskGroups[0].Volumes["data"] = r
	}
}

// ReadOnly makes the job only read the volume.
func ReadOnly(c *Cluster) { Request(func(r *state.VolumeRequest) { r.ReadOnly = true })(c) }

// AccessMode sets the mode in which the job requests the volume.
func AccessMode(mode string) Change {
	return Request(func(r *state.VolumeRequest) { r.AccessMode = mode })
}

// SecondVolume makes the job also write to the pool volume wal, which edit may modify.
func SecondVolume(edit func(*state.PoolVolume)) Change {
	return func(c *Cluster) {
		v := c.AddVolume("wal")
		mount(c.Job, v.Name)
		if edit != nil {
			edit(v.Pool)
		}
		v.NodeID = v.Pool.Primary().NodeID
	}
}

// SecondReplica gives node c an up-to-date replica of the volume.
func SecondReplica(c *Cluster) {
	c.Volume.Pool.Members = append(c.Volume.Pool.Members, member("c", state.PoolReplica, c.Now))
}

// Ahead makes a member report a later generation of the volume than the cluster's.
func Ahead(nodeID string) Change {
	return func(c *Cluster) { c.Member(nodeID).Status.Conflict, c.Member(nodeID).Status.Generation = true, 3 }
}

// ImageMissing makes the primary report that it has lost the volume's image.
func ImageMissing(c *Cluster) { c.Member("a").Status.Missing, c.Member("a").MissingSince = true, c.Now }

// Moving puts the volume into a phase of a move to b, which has everything that the phase needs.
func Moving(phase string) Change {
	return func(c *Cluster) {
		c.Volume.Pool.Move = &state.PoolMove{
			From: "a", To: "b", Cause: state.MoveByUser, Phase: phase, Started: c.Now, Sealed: c.Now,
		}
		c.Member("a").Status.Snapshot = "final"
		c.Member("b").Status.Snapshot, c.Member("b").Status.CaughtUp = "final", true
	}
}

// CSIVolume makes the volume a CSI volume that is attached to a for the allocation. Its plugin has a controller on c,
// and node tasks on a and b.
func CSIVolume(c *Cluster) {
	NoSingleton(c)
	c.Volume.NodeID, c.Volume.Pool = "", nil
	c.Volume.CSI = &state.CSIVolume{
		ID: "data", ExternalID: "disk-1", PluginID: "disks", PluginNamespace: state.NamespaceDefault, Attaches: true,
		Claims: []state.CSIClaim{{
			NodeID: "a", PluginNodeID: "a", State: state.CSIClaimAttached, Allocs: []string{c.Alloc.ID},
		}},
	}

	c.addPlugin(state.CSIPluginController, "c")
	c.addPlugin(state.CSIPluginNode, "a", "b")
}

func (c *Cluster) addPlugin(kind string, nodeIDs ...string) {
	j := c.AddJob("disks-" + kind)
	j.TaskGroups[0].Tasks[0].CSIPlugin = &state.CSIPluginConfig{ID: "disks", Type: kind}

	for _, id := range nodeIDs {
		c.Node(id).CSIPlugins = []state.CSIPluginInfo{{
			ID: "disks", Type: kind, Namespace: j.Namespace, AllocID: c.AddAlloc(j, id).ID, NodeID: id, Healthy: true,
			ControllerCapabilities: []string{state.CSICapPublish},
		}}
	}
}

// ClaimState sets the state of the claim, see CSIVolume.
func ClaimState(s string) Change { return func(c *Cluster) { c.Claim().State = s } }
