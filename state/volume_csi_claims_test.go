package state_test

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func unclaimed(c *st.Cluster) { c.Volume.CSI.Claims = nil }

func deletingCSI(c *st.Cluster) { c.Volume.CSI.Deleting = true }

func cannotFence(c *st.Cluster) { c.Volume.CSI.Attaches = false }

func recreatedCSI(c *st.Cluster) { c.Volume.CSI.ID = "other" }

// claimAfter returns the state of the claim of node a after a command, or "".
func claimAfter(cmd state.Command) func(*st.Cluster) string {
	return func(c *st.Cluster) string {
		if claim := c.After(cmd).Volume("data").CSI.Claim("a"); claim != nil {
			return claim.State
		}
		return ""
	}
}

func claimEvent(from, event string) state.AdvanceCSIClaim {
	return state.AdvanceCSIClaim{Term: st.Term, Key: "data", NodeID: "a", State: from, Event: event}
}

func TestSecondCSIClaim(t *testing.T) {
	claims := func(nodeID string, edit st.Change) func(*st.Cluster) bool {
		return func(c *st.Cluster) bool {
			c.Job = c.AddJob("web", "data")
			c.Alloc = c.AddAlloc(c.Job, nodeID)
			st.All(edit)(c)
			return changes(state.ClaimCSIVolume{Key: "data", AllocID: c.Alloc.ID})(c)
		}
	}
	attachedAs := func(mode string) st.Change { return func(c *st.Cluster) { c.Claim().AccessMode = mode } }
	oneWriter, fenced := st.AccessMode("multi-node-single-writer"), st.ClaimState(state.CSIClaimFenced)

	st.Check(t, st.CSIVolume, claims("b", nil), st.Cases[bool]{
		true: {"shared": nil, "fenced writer": st.All(oneWriter, fenced), "reader": st.All(oneWriter, st.ReadOnly)},
		false: {
			"exclusive writer": oneWriter,
			"exclusive node":   attachedAs("single-node-writer"),
			"same machine":     func(c *st.Cluster) { c.Claim().PluginNodeID = "b" },
			"being deleted":    deletingCSI,
			"presumed lost":    st.Down("b"),
			"unhealthy plugin": func(c *st.Cluster) { c.Node("b").CSIPlugins[0].Healthy = false },
			"foreign plugin":   func(c *st.Cluster) { c.Volume.CSI.PluginNamespace = "team" },
		},
	})
	st.Check(t, st.CSIVolume, claims("a", nil), st.Cases[bool]{
		true: {"same node": nil},
		false: {
			"fenced node": fenced,
			"detaching":   st.ClaimState(state.CSIClaimDetaching),
			"read-only":   attachedAs("multi-node-reader-only"),
		},
	})

	for name, edit := range map[string]st.Change{
		"wants to write alone": oneWriter,
		"wants one node":       st.AccessMode("single-node-multi-writer"),
		"wants another volume": st.Request(func(r *state.VolumeRequest) { r.Source = "other" }),
		"has exited":           st.Exited,
	} {
		st.Check(t, st.CSIVolume, claims("b", edit), st.Cases[bool]{false: {name: nil}})
	}
}

func TestCSIClaimIsReleasedOnlyIfThatFences(t *testing.T) {
	release := claimEvent(state.CSIClaimAttached, state.CSIEventRelease)
	blocked := func(c *st.Cluster) { c.Job.Blocked = &state.Blocked{Groups: map[string]int{"main": 1}} }

	st.Check(t, st.All(st.CSIVolume, st.Stopping, st.Down("a")), claimAfter(release), st.Cases[string]{
		"":                      {"nothing to detach": st.All(st.Exited, cannotFence)},
		state.CSIClaimDetaching: {"down": nil, "unmounted": st.Exited, "awaited": st.All(st.Running, blocked)},
		state.CSIClaimAttaching: {"other state": st.ClaimState(state.CSIClaimAttaching)},
		state.CSIClaimAttached: {
			"disconnected":       st.Disconnected("a"),
			"not replaced":       st.Running,
			"no controller":      cannotFence,
			"of another cluster": func(c *st.Cluster) { c.Node("a").PeerAddr = "" },
			"later claim":        func(c *st.Cluster) { c.Claim().Index++ },
		},
	})

	c := st.New(t, st.CSIVolume, st.Down("a"), blocked)
	if !c.After(release).Alloc(c.Alloc.ID).TerminalDesired() {
		t.Error("the allocation would continue without its volume")
	}
}

func TestCSIClaimEvents(t *testing.T) {
	for _, tc := range []struct{ from, event, want string }{
		{state.CSIClaimAttaching, state.CSIEventAttached, state.CSIClaimAttached},
		{state.CSIClaimAttaching, state.CSIEventFailed, state.CSIClaimAttaching},
		{state.CSIClaimAttached, state.CSIEventDetached, state.CSIClaimAttached},
		{state.CSIClaimDetaching, state.CSIEventDetached, state.CSIClaimFenced},
		{state.CSIClaimDetaching, state.CSIEventFailed, state.CSIClaimDetaching},
		{state.CSIClaimFenced, state.CSIEventAttached, state.CSIClaimFenced},
	} {
		c := st.New(t, st.CSIVolume, st.ClaimState(tc.from))
		if got := claimAfter(claimEvent(tc.from, tc.event))(c); got != tc.want {
			t.Errorf("%+v: the claim is %q", tc, got)
		}
	}
}

func TestCSIDetachByAnOperator(t *testing.T) {
	detach := state.DetachCSIVolume{Key: "data", NodeID: "a", Time: 1}
	st.Check(t, st.CSIVolume, claimAfter(detach), st.Cases[string]{
		state.CSIClaimDetaching: {"unmounted": st.Exited, "down": st.Down("a")},
		state.CSIClaimAttached: {
			"running":       nil,
			"stopping":      st.Stopping,
			"disconnected":  st.Disconnected("a"),
			"no controller": st.All(st.Down("a"), cannotFence),
		},
	})

	detach.Force = true
	st.Check(t, st.CSIVolume, claimAfter(detach), st.Cases[string]{
		state.CSIClaimAttached: {"forced, running": nil},
		state.CSIClaimDetaching: {
			"forced, disconnected":    st.Disconnected("a"),
			"forced, time to unmount": st.All(st.Stopping, cannotFence),
			"forced, about to claim":  st.All(st.Stopping, unclaimed),
		},
	})
}

func TestCSIVolumeStaysUntilItIsDetachedAndDeleted(t *testing.T) {
	removes := func(cmd state.Command) func(*st.Cluster) bool {
		return func(c *st.Cluster) bool { return c.After(cmd).Volume("data") == nil }
	}
	base := st.All(st.CSIVolume, st.Exited)

	st.Check(t, base, removes(state.DeleteCSIVolume{Key: "data", ID: "data", Deregister: true}), st.Cases[bool]{
		true:  {"detached": unclaimed},
		false: {"attached": nil, "other volume": st.All(unclaimed, recreatedCSI)},
	})
	st.Check(t, base, removes(state.DeleteVolume{Name: "data"}), st.Cases[bool]{false: {"requested": unclaimed}})

	finish := state.FinishCSIStep{Term: st.Term, Key: "data", ID: "data", Step: state.CSIStepDelete}
	st.Check(t, base, removes(finish), st.Cases[bool]{
		true:  {"deleted": deletingCSI},
		false: {"not requested": nil, "earlier volume": st.All(deletingCSI, recreatedCSI)},
	})
	finish.Problem = "timeout"
	st.Check(t, base, removes(finish), st.Cases[bool]{false: {"failed": deletingCSI}})
}

func TestOneCSIVolumeForEachDisk(t *testing.T) {
	put := func(name string, spec state.CSIVolume) func(*st.Cluster) bool {
		spec.ID, spec.PluginID = name, "disks"
		return changes(state.PutCSIVolume{Volume: &state.Volume{Name: name, CSI: &spec}})
	}
	disk := state.CSIVolume{Registered: true, ExternalID: "disk-1"}
	otherDisk := func(c *st.Cluster) { c.Volume.CSI.ExternalID = "disk-2" }
	sameName := func(c *st.Cluster) { c.Volume.CSI.StorageName = state.CSIStorageName(c.Volume.Namespace, "new") }
	base := st.All(st.CSIVolume, unclaimed)

	st.Check(t, base, put("new", disk), st.Cases[bool]{true: {"free disk": otherDisk}, false: {"same disk": nil}})
	st.Check(t, base, put("new", state.CSIVolume{}), st.Cases[bool]{true: {"free": nil}, false: {"taken": sameName}})
	st.Check(t, st.CSIVolume, put("data", disk), st.Cases[bool]{false: {"mode in use": nil}})
	st.Check(t, base, put("data", disk), st.Cases[bool]{
		true: {"update": nil},
		false: {
			"other disk":      otherDisk,
			"other plugin":    func(c *st.Cluster) { c.Volume.CSI.PluginID = "other" },
			"other namespace": func(c *st.Cluster) { c.Volume.Namespace = "team" },
			"overtaken":       recreatedCSI,
			"being deleted":   deletingCSI,
		},
	})
}

func TestOnlyAForcedDetachMaySkipTheController(t *testing.T) {
	for _, force := range []bool{false, true} {
		detach := state.DetachCSIVolume{Key: "data", NodeID: "a", Force: force, Time: 1}
		claim := st.New(t, st.CSIVolume, st.Down("a")).After(detach).Volume("data").CSI.Claim("a")
		if claim.Forced != force || (claim.ForcedAt != 0) != force {
			t.Errorf("with force %t, the claim is %+v", force, claim)
		}
	}
}

func TestAbandonedClaimIsDetachedUnlessItsMachineClaimsAgain(t *testing.T) {
	c := st.New(t, st.CSIVolume, st.Exited, st.ClaimState(state.CSIClaimDetaching))
	abandon := claimEvent(state.CSIClaimDetaching, state.CSIEventDetached)
	abandon.Problem = "timeout"
	c.Volume.CSI = c.After(abandon).Volume("data").CSI

	for event, want := range map[string]int{state.CSIEventFailed: 1, state.CSIEventDetached: 0} {
		if got := c.After(claimEvent(state.CSIClaimAbandoned, event)).Volume("data").CSI.Abandoned; len(got) != want {
			t.Errorf("after the event %s, %+v is abandoned", event, got)
		}
	}

	got := c.After(state.ClaimCSIVolume{Key: "data", AllocID: c.AddAlloc(c.Job, "a").ID}).Volume("data").CSI
	if len(got.Abandoned) != 0 || got.Claim("a").State != state.CSIClaimAttaching {
		t.Errorf("got %+v, want only a claim that is attaching", got)
	}
}

func TestCreatedCSIVolumeTakesNoRegisteredDisk(t *testing.T) {
	c := st.New(t, st.CSIVolume)
	c.Add(&state.Volume{Name: "new", CSI: &state.CSIVolume{PluginID: "disks", Step: state.CSIStepCreate}})

	for disk, want := range map[string]string{"disk-1": "", "disk-2": "disk-2"} {
		created := state.FinishCSIStep{Term: st.Term, Key: "new", Step: state.CSIStepCreate, ExternalID: disk}
		if got := c.After(created).Volume("new").CSI.ExternalID; got != want {
			t.Errorf("the plugin returned %s, and the volume has %q", disk, got)
		}
	}
}
