package poolplan

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/status/order"
)

// A conversion measures a directory, stops its allocations, measures it again and copies it. The leader gives it up
// whenever the conditions for requesting it no longer hold. So an attempt is repeated only once something has changed.

// converter decides about the conversions of one snapshot.
type converter struct {
	snap       *state.Snapshot
	now        int64
	newPlanner func() *Planner // expensive, and only needed during a drain
}

// Conversions returns the next steps of the conversions in progress, and the requests for those that are due.
func Conversions(snap *state.Snapshot, now int64, newPlanner func() *Planner) (cmds []state.Command) {
	if snap.Level() < feature.VolumeConversion {
		return nil
	}

	c := &converter{snap: snap, now: now, newPlanner: newPlanner}
	for _, set := range c.sets() {
		// The next decision must see the room that this one takes, and the allocations that it stops.
		if cmd := c.advance(set); cmd != nil {
			cmds = append(cmds, *cmd)
			break
		}
	}
	if snap.Passive() {
		return cmds
	}

	cmds = append(cmds, c.requestsForUpdates()...)
	if len(cmds) == 0 && hasDrain(snap) {
		cmds = newPlanner().requestsForDrains()
	}
	return cmds
}

// sets returns the volumes that are being converted, grouped by those that stop together.
func (c *converter) sets() (sets [][]*state.Volume) {
	for v := range c.snap.Volumes() {
		if v.Conversion == nil {
			continue
		}

		i := slices.IndexFunc(sets, func(set []*state.Volume) bool {
			a, b := set[0].Conversion, v.Conversion
			return b.Cause == state.ConvertForDrain && a.Index == b.Index && b.Phase != state.ConversionCopying
		})
		if i < 0 {
			sets = append(sets, []*state.Volume{v})
		} else {
			sets[i] = append(sets[i], v)
		}
	}
	return sets
}

// advance returns the next step of directories that stop together, or nil.
func (c *converter) advance(set []*state.Volume) *state.AdvanceConversion {
	first := set[0]
	if first.Conversion.Phase == state.ConversionCopying {
		return c.finish(first)
	}

	for _, v := range set {
		if _, err := c.snap.Convertible(v.Key()); err != nil {
			return c.giveUp(set, err)
		}
	}
	if slices.ContainsFunc(set, func(v *state.Volume) bool { return !v.Conversion.Measured }) {
		return nil
	}

	var pools []*state.PoolVolume
	for _, v := range set {
		pool, err := c.snap.ConvertedPool(v, v.Conversion, pools...)
		if err != nil {
			return c.giveUp(set, err)
		}
		pools = append(pools, pool)
	}

	if first.Conversion.Phase == state.ConversionMeasuring {
		return c.stop(set)
	}
	return c.copy(set, pools)
}

// stop stops the allocations of directories for which there is room, unless a drain could not start them elsewhere.
func (c *converter) stop(set []*state.Volume) *state.AdvanceConversion {
	if set[0].Conversion.Cause == state.ConvertForDrain {
		switch mayStop, err := c.newPlanner().mayStopForDrain(set); {
		case err != nil:
			return c.giveUp(set, err)
		case !mayStop:
			return nil
		}
	}
	return conversionCommand(c.snap, c.now, state.ConversionStop, set...)
}

// copy starts to copy directories once they are unused.
func (c *converter) copy(set []*state.Volume, pools []*state.PoolVolume) *state.AdvanceConversion {
	if slices.ContainsFunc(set, func(v *state.Volume) bool { return len(c.snap.VolumeUsers(v)) > 0 }) {
		return nil
	}

	cmd := conversionCommand(c.snap, c.now, state.ConversionCopy, set...)
	for i, v := range set {
		id := sha256.Sum256(fmt.Appendf(nil, "%q %q %d %d", v.Key(), v.Dir, c.snap.Generation(), v.ModifyIndex))
		pools[i].ID = hex.EncodeToString(id[:16])
		cmd.Steps[i].Pool = pools[i]
	}
	return cmd
}

// finish ends a conversion once the node has reported the image, or the problem that left the directory in place.
func (c *converter) finish(v *state.Volume) *state.AdvanceConversion {
	if v.Pool != nil && v.Dir != "" {
		return nil
	}

	cmd := conversionCommand(c.snap, c.now, state.ConversionEnd, v)
	cmd.Failed = v.Pool == nil
	return cmd
}

func (c *converter) giveUp(set []*state.Volume, why error) *state.AdvanceConversion {
	cmd := conversionCommand(c.snap, c.now, state.ConversionEnd, set...)
	if !set[0].Conversion.Automatic() {
		cmd.Problem = strings.TrimSuffix(why.Error(), ": "+state.ErrConflict.Error())
	}
	cmd.Failed = set[0].Conversion.Cause == state.ConvertForJob // no client waits for the result
	return cmd
}

func conversionCommand(snap *state.Snapshot, now int64, op string, volumes ...*state.Volume) *state.AdvanceConversion {
	cmd := &state.AdvanceConversion{Term: snap.LeadTerm(), Op: op, Time: now}
	for _, v := range volumes {
		ref := state.VolumeRef{Key: v.Key(), ModifyIndex: v.ModifyIndex}
		cmd.Steps = append(cmd.Steps, state.ConversionStep{Volume: ref})
	}
	return cmd
}

// requestsForUpdates requests the conversion of the directories whose last writer is being replaced.
func (c *converter) requestsForUpdates() (cmds []state.Command) {
	awaited := map[string]map[string]bool{} // keys by node ID
	for v := range c.snap.Volumes() {
		if v.Pool != nil || v.Conversion != nil || v.ConversionFailed || !v.KnownSize().Small() {
			continue
		}
		n := c.snap.Node(v.NodeID)
		if n == nil || n.Drain != nil || n.Resources.PoolMB == 0 {
			continue
		}

		if awaited[n.ID] == nil {
			awaited[n.ID] = awaitedByEmptySlots(c.snap, n.ID)
		}
		if !awaited[n.ID][v.Key()] || mustKeepRunning(c.snap, v) {
			continue
		}

		if d, err := automatic(c.snap, v.Key(), state.ConvertForUpdate); err == nil {
			cmd := conversionCommand(c.snap, c.now, state.ConversionRequest, v)
			cmd.Steps[0].Conversion = d.conversion
			cmds = append(cmds, *cmd)
		}
	}
	return cmds
}

// awaitedByEmptySlots returns the keys of the volumes that services on a node are about to write to again, because the
// cluster has stopped the last allocation of a slot.
func awaitedByEmptySlots(snap *state.Snapshot, nodeID string) map[string]bool {
	type slot struct {
		job state.JobKey
		order.Slot
	}
	newest := map[slot]*state.Alloc{}
	for a := range snap.AllocsByNode(nodeID) {
		s := slot{state.JobKey{Namespace: a.Namespace, ID: a.JobID}, order.Slot{Group: a.TaskGroup, Index: a.Index}}
		if a.JobType == state.JobTypeService && (newest[s] == nil || order.Newer(a, newest[s])) {
			newest[s] = a
		}
	}

	keys := map[string]bool{}
	for a := range maps.Values(newest) {
		j := snap.Job(a.Namespace, a.JobID)
		if !a.TerminalDesired() || j == nil || j.Stop || snap.RestoreHolding(j) != nil {
			continue
		}
		g := j.Group(a.TaskGroup)
		if g == nil || a.Index >= j.CountInForce(g) {
			continue
		}

		for _, r := range snap.VolumeRequests(j, g) {
			if !r.ReadOnly {
				keys[snap.VolumeKey(j.Namespace, r.SourceOf(a.Index), r.Named())] = true
			}
		}
	}
	return keys
}

// mustKeepRunning reports whether an allocation that writes to a volume, or that a restart would repeat, is to run.
func mustKeepRunning(snap *state.Snapshot, v *state.Volume) bool {
	return slices.ContainsFunc(snap.VolumeUsers(v), func(a *state.Alloc) bool {
		own := snap.JobGroupOf(a)
		if !a.IsToRun() || own.Group == nil {
			return false
		}

		writes := func(r state.VolumeRequest) bool { return !r.ReadOnly && r.SourceOf(a.Index) == v.Name }
		return state.RunsToEnd(a.JobType) || slices.ContainsFunc(snap.VolumeRequests(own.Job, own.Group), writes)
	})
}

// directory is a volume with its conversion, and the result that this would have.
type directory struct {
	*state.Volume
	conversion *state.VolumeConversion
	pool       *state.PoolVolume
}

// automatic returns the conversion that the leader may start unasked or has started, or why there is none. with are
// the results for other directories that are converted at the same time.
func automatic(snap *state.Snapshot, key, cause string, with ...*state.PoolVolume) (d directory, err error) {
	if d.Volume, err = snap.Convertible(key); err != nil {
		return d, err
	}
	if d.ConversionFailed || staysDirectory(snap, d.Volume, cause) {
		return d, errors.New("it is not converted automatically")
	}

	if d.conversion = d.Conversion; d.conversion == nil {
		d.conversion = new(snap.NewConversion(d.Volume, cause))
	}
	d.pool, err = snap.ConvertedPool(d.Volume, d.conversion, with...)
	return d, err
}

// staysDirectory reports whether a volume is the per-node data of a system job, or may be mounted by a name that only
// the node resolves. Single files and read-only copies stay too, unless they would keep a job on a draining node.
func staysDirectory(snap *state.Snapshot, v *state.Volume, cause string) bool {
	namespaces := snap.VolumeOwner(v.Key()).Namespaces()
	storesData := false
	for j := range snap.Jobs() {
		if !slices.Contains(namespaces, j.Namespace) {
			continue
		}

		for _, use := range j.VolumeUses() {
			matches, _ := path.Match(use.Name, v.Name) // a malformed pattern matches nothing
			switch {
			case use.Dynamic && matches, use.Name == v.Name && state.OnEveryNode(j.Type):
				return true
			case use.Name == v.Name:
				storesData = storesData || j.StoresData(v.Name) || (use.Named && !use.ReadOnly)
			}
		}
	}
	return !storesData && cause != state.ConvertForDrain
}
