package csiplan

import (
	"cmp"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// How long after a forced detach the leader stops waiting for the node, and for the controller.
const (
	forcedUnmountLimit = time.Minute
	forcedDetachLimit  = 90 * time.Second
)

// Call is a controller call that is due.
type Call struct {
	Volume *state.Volume
	// Step is the state.CSIStep constant of a call for the volume, or the state of Claim.
	Step       string
	Claim      *state.CSIClaim // nil unless the call attaches or detaches the volume
	Controller *state.CSIPluginTask
}

// decider holds the state of one call of Decide.
type decider struct {
	snap    *state.Snapshot
	now     int64
	plugins map[string]*state.CSIPlugin

	commands []state.Command
	calls    []Call
}

// Decide returns the steps that need no plugin as commands, and the controller calls that are due. A volume with a
// command has no calls. The calls of a volume are in order of urgency, and must not run concurrently.
func Decide(snap *state.Snapshot, now int64) ([]state.Command, []Call) {
	if snap.Passive() { // the original may be using the volumes
		return nil, nil
	}

	d := &decider{snap: snap, now: now}
	for v := range snap.Volumes() {
		if v.CSI == nil {
			continue
		}
		if d.plugins == nil {
			d.plugins = snap.CSIPlugins()
		}
		commands, calls := len(d.commands), len(d.calls)
		d.decide(v, d.plugins[v.CSI.PluginID])
		if len(d.commands) > commands {
			d.calls = d.calls[:calls]
		}
	}
	return d.commands, d.calls
}

func (d *decider) decide(v *state.Volume, p *state.CSIPlugin) {
	c, controller := v.CSI, controllerFor(v.CSI, p)
	if controller != nil && controller.ControllerCan(state.CSICapPublish) && c.Usable() && !c.Attaches {
		d.finish(v, state.FinishCSIStep{Step: state.CSIStepAttach})
		return
	}
	for i := range c.Claims {
		d.release(v, &c.Claims[i], controller)
	}
	d.advanceVolume(v, p)
	for i := range c.Claims {
		if claim := &c.Claims[i]; claim.State == state.CSIClaimAttaching {
			d.callForClaim(v, claim, controller, state.CSIEventAttached)
		}
	}
	for i := range c.Abandoned {
		d.callForClaim(v, &c.Abandoned[i], controller, state.CSIEventDetached)
	}
}

// controllerFor returns the task that attaches and detaches a volume, or nil if none is healthy. It may be outside the
// volume's topology, because a node must be fenced even if it was the only one there.
func controllerFor(v *state.CSIVolume, p *state.CSIPlugin) *state.CSIPluginTask {
	if p == nil {
		return nil
	}
	return cmp.Or(p.ControllerFor(v), p.Controller())
}

func (d *decider) release(v *state.Volume, c *state.CSIClaim, controller *state.CSIPluginTask) {
	switch {
	case d.snap.CSIClaimReleasable(v, c):
		d.advanceClaim(v, c, state.CSIEventRelease, "")
	case c.State != state.CSIClaimDetaching:
	case c.Forced:
		d.force(v, c, controller)
	default:
		d.callForClaim(v, c, controller, state.CSIEventDetached)
	}
}

// force releases a claim within forcedDetachLimit. Until then it keeps the safe order: unmount, detach, release.
func (d *decider) force(v *state.Volume, c *state.CSIClaim, controller *state.CSIPluginTask) {
	timed, elapsed := c.ForcedAt != 0, time.Duration(d.now-c.ForcedAt)
	unmounting := len(d.snap.ClaimAllocs(c)) > 0 && d.snap.Node(c.NodeID).Status == state.NodeStatusReady
	release := func(problem string) { d.advanceClaim(v, c, state.CSIEventDetached, problem) }

	switch {
	case timed && unmounting && elapsed < forcedUnmountLimit:
	case !v.CSI.Attaches || c.PluginNodeID == "":
		release("")
	case controller == nil:
		release("plugin " + v.CSI.PluginID + " has no healthy controller")
	case c.Problem != "" || !controller.ControllerCan(state.CSICapPublish):
		release(c.Problem)
	case timed && elapsed >= forcedDetachLimit:
		release("the controller has not responded")
	default:
		d.callForClaim(v, c, controller, state.CSIEventDetached)
	}
}

// callForClaim adds the call for a claim's state. done is the event that follows its success.
func (d *decider) callForClaim(v *state.Volume, c *state.CSIClaim, controller *state.CSIPluginTask, done string) {
	switch {
	case controller == nil:
	case controller.ControllerCan(state.CSICapPublish):
		d.calls = append(d.calls, Call{Volume: v, Step: c.State, Claim: c, Controller: controller})
	case len(d.snap.ClaimAllocs(c)) == 0 || done == state.CSIEventAttached:
		// An update of the plugin has removed the capability. That fences nothing.
		d.advanceClaim(v, c, done, "")
	}
}

func (d *decider) advanceVolume(v *state.Volume, p *state.CSIPlugin) {
	step, controller := v.CSI.Step, p.ControllerFor(v.CSI)
	if step == "" && v.CSI.Deleting && !v.CSI.Attached() {
		step = state.CSIStepDelete
	}
	switch {
	case step == "" || step == state.CSIStepFailed || controller == nil && p.ControllerRequired:
	case step == state.CSIStepExpand && (controller == nil || !controller.ControllerCan(state.CSICapExpand)):
		d.expandOnNodes(v, p)
	case step == state.CSIStepExpand && v.ExpansionAwaitsDetach(p):
	case controller != nil:
		d.calls = append(d.calls, Call{Volume: v, Step: step, Controller: controller})
	case step == state.CSIStepValidate:
		d.finish(v, state.FinishCSIStep{Step: step})
	case step == state.CSIStepCreate:
		d.fail(v, step, "plugin "+p.ID+" has no controller, so it cannot create volumes; run its controller job, or "+
			"register an existing volume")
	default:
		d.fail(v, step, "plugin "+p.ID+" has no controller, so it cannot delete volumes; run its controller job, or "+
			"deregister the volume")
	}
}

// expandOnNodes handles the expansion of a volume whose plugin has no controller call for that.
func (d *decider) expandOnNodes(v *state.Volume, p *state.CSIPlugin) {
	expands := func(t state.CSIPluginTask) bool { return slices.Contains(t.NodeCapabilities, state.CSICapExpand) }
	switch {
	case slices.ContainsFunc(p.Nodes, expands):
		d.finish(v, state.FinishCSIStep{Step: state.CSIStepExpand, Capacity: v.CapacityMinMB << 20,
			NodeExpansion: true})
	case state.HealthyTasks(p.Nodes) > 0:
		d.fail(v, state.CSIStepExpand, "plugin "+p.ID+" cannot expand volumes")
	}
}

func (d *decider) fail(v *state.Volume, step, problem string) {
	d.finish(v, state.FinishCSIStep{Step: step, Problem: problem, Final: true})
}

func (d *decider) finish(v *state.Volume, cmd state.FinishCSIStep) {
	cmd.Term, cmd.Time = d.snap.LeadTerm(), d.now
	cmd.Key, cmd.ID = v.Key(), v.CSI.ID
	d.commands = append(d.commands, cmd)
}

func (d *decider) advanceClaim(v *state.Volume, c *state.CSIClaim, event, problem string) {
	d.commands = append(d.commands, state.AdvanceCSIClaim{
		Term: d.snap.LeadTerm(), Key: v.Key(), NodeID: c.NodeID, Index: c.Index, State: c.State, Event: event,
		Problem: problem, Time: d.now,
	})
}
