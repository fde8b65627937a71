package csiplan

import (
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// steps describes the commands and the controller calls that are due.
func steps(c *st.Cluster) string {
	var all []string
	commands, calls := Decide(c.Snapshot(), c.Now)
	for _, cmd := range commands {
		switch cmd := cmd.(type) {
		case state.FinishCSIStep:
			all = append(all, "finish "+cmd.Step)
		case state.AdvanceCSIClaim:
			all = append(all, cmd.Event)
			if cmd.Problem != "" {
				all = append(all, "abandoned")
			}
		}
	}

	for _, call := range calls {
		all = append(all, "call "+call.Step)
	}
	return strings.Join(all, ", ")
}

func cannotPublish(c *st.Cluster) { c.Node("c").CSIPlugins[0].ControllerCapabilities = nil }

func neverAttached(c *st.Cluster) { c.Volume.CSI.Attaches = false }

func TestPassiveClusterDetachesNothing(t *testing.T) {
	st.Check(t, st.All(st.CSIVolume, st.ClaimState(state.CSIClaimDetaching)), steps,
		st.Cases[string]{"call detaching": {"active": nil}, "": {"passive": st.Passive}})
}

func TestClaimInUseIsKept(t *testing.T) {
	attaching := st.ClaimState(state.CSIClaimAttaching)
	st.Check(t, st.CSIVolume, steps, st.Cases[string]{
		"":               {"running": nil, "stopping": st.Stopping, "no controller": st.All(attaching, st.Down("c"))},
		"release":        {"exited": st.Exited, "exited while attaching": st.All(attaching, st.Exited)},
		"call attaching": {"attaching": attaching},
		"attached":       {"nothing to attach": st.All(attaching, cannotPublish)},
		"finish attach":  {"a controller has appeared": neverAttached},
	})
}

func TestOnlyTheControllerFencesANode(t *testing.T) {
	base := st.All(st.CSIVolume, st.Stopping, st.Down("a"), st.ClaimState(state.CSIClaimDetaching))
	st.Check(t, base, steps, st.Cases[string]{
		"call detaching": {"healthy": nil, "failed call": func(c *st.Cluster) { c.Claim().Problem = "timeout" }},
		"":               {"capability lost": cannotPublish, "no controller": st.Down("c")},
		"detached":       {"capability lost, unmounted": st.All(cannotPublish, st.Exited)},
	})
}

func TestForcedDetachKeepsTheSafeOrder(t *testing.T) {
	forced := func(c *st.Cluster) { c.Claim().Forced, c.Claim().ForcedAt = true, c.Now }
	base := st.All(st.CSIVolume, st.Stopping, st.ClaimState(state.CSIClaimDetaching), forced)
	st.Check(t, base, steps, st.Cases[string]{
		"": {
			"mounted on a ready node": nil,
			"mounted until the limit": st.Elapsed(forcedUnmountLimit - 1),
			"mounted, no controller":  st.Down("c"),
		},
		"call detaching": {
			"unmounted":         st.Exited,
			"node down":         st.Down("a"),
			"unmount overdue":   st.Elapsed(forcedUnmountLimit),
			"forced at level 4": func(c *st.Cluster) { c.Claim().ForcedAt = 0 },
		},
		"detached": {
			"never mounted":   st.All(st.Exited, func(c *st.Cluster) { c.Claim().PluginNodeID = "" }),
			"never attached":  st.All(st.Exited, neverAttached, st.Down("c")),
			"capability lost": st.All(st.Down("a"), cannotPublish),
		},
		"detached, abandoned": {
			"no controller":  st.All(st.Exited, st.Down("c")),
			"failed call":    st.All(st.Exited, func(c *st.Cluster) { c.Claim().Problem = "timeout" }),
			"detach overdue": st.Elapsed(forcedDetachLimit),
		},
	})
}

func TestDeletionWaitsForClaimsAndSteps(t *testing.T) {
	deleting := func(c *st.Cluster) { c.Volume.CSI.Deleting = true }
	st.Check(t, st.All(st.CSIVolume, st.ClaimState(state.CSIClaimFenced), deleting), steps, st.Cases[string]{
		"call delete":    {"fenced": nil},
		"call detaching": {"detaching": st.ClaimState(state.CSIClaimDetaching)},
		"call create":    {"being created": func(c *st.Cluster) { c.Volume.CSI.Step = state.CSIStepCreate }},
		"": {
			"attached":      st.ClaimState(state.CSIClaimAttached),
			"not requested": func(c *st.Cluster) { c.Volume.CSI.Deleting = false },
			"rejected":      func(c *st.Cluster) { c.Volume.CSI.Step = state.CSIStepFailed },
		},
	})
}

func TestOfflineExpansionWaitsForTheDetach(t *testing.T) {
	expanding := func(c *st.Cluster) {
		plugin := &c.Node("c").CSIPlugins[0]
		plugin.ControllerCapabilities = append(plugin.ControllerCapabilities, state.CSICapExpand)
		plugin.Capabilities, c.Volume.CSI.Step = []string{"OFFLINE"}, state.CSIStepExpand
	}
	st.Check(t, st.All(st.CSIVolume, expanding), steps, st.Cases[string]{
		"":            {"attached": nil},
		"call expand": {"detached": st.ClaimState(state.CSIClaimFenced)},
	})
}
