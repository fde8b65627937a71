package poolplan

import (
	"errors"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/status/order"
)

// A drain converts the directories of a unit only if all of them are small, and another node can take the unit with its
// allocations. Otherwise it would stop a service that cannot start anywhere. The unit then moves like any other.
// If it has pool volumes already, their move starts first, and the conversion waits until the target has caught up.

// directoryUnit is a unit as it would be once its directories are pool volumes.
type directoryUnit struct {
	*unit
	directories []directory
	obstacle    error // why one of them would not be converted
}

func hasDrain(snap *state.Snapshot) bool {
	isDraining := func(id string) bool { n := snap.Node(id); return n != nil && n.Drain != nil }
	for v := range snap.Volumes() {
		if v.Pool == nil && isDraining(v.NodeID) {
			return true
		}
	}
	for o := range snap.VolumeOwners() {
		if len(o.Nodes) == 1 && isDraining(o.Nodes[0]) {
			return true
		}
	}
	return false
}

// volumesOn returns a unit for each volume that only one node has, by key. Directories have an empty Pool.
func volumesOn(snap *state.Snapshot, nodeID string) map[string]*unit {
	byKey := map[string]*unit{}
	for o := range snap.VolumeOwners() {
		if snap.Volume(o.Key) == nil && snap.VolumeNode(o.Key) == nodeID {
			v := &state.Volume{Name: o.Name, Namespace: o.Namespaces()[0], Scoped: !o.Bare(), NodeID: nodeID,
				Pool: &state.PoolVolume{}}
			byKey[o.Key] = &unit{volumes: []*state.Volume{v}}
		}
	}

	for v := range snap.Volumes() {
		if v.Deleted || v.Remote() || snap.VolumeNode(v.Key()) != nodeID {
			continue
		}
		if v.Pool == nil {
			v = new(*v)
			v.NodeID, v.Pool = nodeID, &state.PoolVolume{}
		}
		byKey[v.Key()] = &unit{volumes: []*state.Volume{v}}
	}
	return byKey
}

// directoryUnits returns the units on a node that have a directory, those with users first, because the room may not
// suffice for all.
func (p *Planner) directoryUnits(nodeID string) (units []*directoryUnit) {
	byKey := volumesOn(p.snap, nodeID)
	addJobs(p.snap, p.placer, byKey)
	joinIdle(p.snap, byKey)

	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		if byKey[key].volumes[0].Key() != key {
			continue
		}

		u := &directoryUnit{unit: byKey[key]}
		var pools []*state.PoolVolume
		for _, v := range u.where(isDirectory) {
			d, err := automatic(p.snap, v.Key(), state.ConvertForDrain, pools...)
			u.obstacle = err
			if err != nil {
				break
			}
			v.Pool, pools = d.pool, append(pools, d.pool)
			u.directories = append(u.directories, d)
		}
		if len(u.directories) > 0 || u.obstacle != nil {
			units = append(units, u)
		}
	}

	slices.SortStableFunc(units, func(a, b *directoryUnit) int { return order.Prefer(a.users != nil, b.users != nil) })
	return units
}

// awaitDirectories makes the units on draining nodes include the directories that follow them, and their users.
func (p *Planner) awaitDirectories() {
	if p.snap.Level() < feature.VolumeConversion || p.snap.Passive() || !hasDrain(p.snap) {
		return
	}

	for n := range p.snap.PresentNodes() {
		if n.Drain == nil {
			continue
		}
		for _, d := range p.directoryUnits(n.ID) {
			if pooled := d.pooled(); d.obstacle == nil && len(pooled) > 0 {
				isPart := func(u *unit) bool { return slices.Contains(pooled, u.volumes[0]) }
				p.units = slices.DeleteFunc(p.units, isPart)
				p.units = append(p.units, &unit{volumes: pooled, users: d.users, split: d.split,
					following: d.where(isDirectory)})
			}
		}
	}
	slices.SortStableFunc(p.units, func(a, b *unit) int { return order.Prefer(a.moving(), b.moving()) })
}

// isDirectory reports whether a volume of a directoryUnit has no image yet.
func isDirectory(v *state.Volume) bool { return v.Pool.ID == "" }

// pooled returns the volumes that are in the pool already.
func (u *directoryUnit) pooled() []*state.Volume {
	return u.where(func(v *state.Volume) bool { return !isDirectory(v) })
}

// moveTarget returns the node to which all of a unit's pool volumes are moving, or nil.
func (p *Planner) moveTarget(pooled []*state.Volume) *state.Node {
	move := pooled[0].Pool.Move
	differs := func(v *state.Volume) bool { return v.Pool.Move == nil || v.Pool.Move.To != move.To }
	if move == nil || slices.ContainsFunc(pooled, differs) {
		return nil
	}
	return p.snap.Node(move.To)
}

// destination reserves the node that a unit would move to, or returns nil.
func (p *Planner) destination(u *directoryUnit) *state.Node {
	if u.obstacle != nil {
		return nil
	}

	target, _ := p.chooseTarget(u.unit, p.targetsOf(u.unit))
	if target != nil {
		p.used[target.ID] += addedMB(target.ID, u.volumes...)
	}
	return target
}

// requestsForDrains requests the conversion of the directories that follow the drains of their nodes.
func (p *Planner) requestsForDrains() (cmds []state.Command) {
	for n := range p.snap.PresentNodes() {
		if n.Drain == nil {
			continue
		}
		if cmd := p.requestForDrain(n); cmd != nil {
			cmds = append(cmds, *cmd)
		}
	}
	return cmds
}

// requestForDrain requests the conversion of one unit of a node, or returns nil.
func (p *Planner) requestForDrain(n *state.Node) *state.AdvanceConversion {
	units := p.directoryUnits(n.ID)
	p.reserveForLeaving(n, units)

	for _, u := range units {
		finishesFirst := func(user User) bool { return user.Alloc != nil && state.RunsToEnd(user.Job.Type) }
		if u.converting() || slices.ContainsFunc(u.users, finishesFirst) {
			continue
		}
		target := p.targetOf(u)
		if target == nil {
			continue
		}

		cmd := conversionCommand(p.snap, p.now, state.ConversionRequest)
		for _, d := range u.directories {
			d.conversion.To = target.ID
			ref := state.VolumeRef{Key: d.Key(), ModifyIndex: d.ModifyIndex}
			cmd.Steps = append(cmd.Steps, state.ConversionStep{Volume: ref, Conversion: d.conversion})
		}
		return cmd
	}
	return nil
}

// targetOf returns the node for which a unit's directories are converted, or nil if that is not due.
func (p *Planner) targetOf(u *directoryUnit) *state.Node {
	pooled := u.pooled()
	if len(pooled) == 0 || u.obstacle != nil {
		return p.destination(u)
	}

	// The move is canceled if the target cannot take the unit, but not while the target is only disconnected.
	if target := p.moveTarget(pooled); target != nil && target.Status == state.NodeStatusReady && caughtUp(pooled) {
		return target
	}
	return nil
}

// reserveForLeaving sets aside the room that the units which are already on their way from a node need elsewhere.
func (p *Planner) reserveForLeaving(n *state.Node, converting []*directoryUnit) {
	for _, u := range p.units {
		switch {
		case u.nodeID() != n.ID || u.volumes[0].Deleted:
		case u.moving():
			moving := u.where(func(v *state.Volume) bool { return v.Pool.Move != nil })
			p.placer.Reserve(u.residents(), moving[0].Pool.Move.To)
		default:
			p.destination(&directoryUnit{unit: u})
		}
	}

	for _, u := range converting {
		if u.converting() && len(u.pooled()) == 0 {
			p.destination(u)
		}
	}
}

func (u *unit) converting() bool {
	return u.any(func(v *state.Volume) bool { return v.Conversion != nil })
}

// mayStopForDrain reports whether the allocations of measured directories may stop now, or returns why they must not.
func (p *Planner) mayStopForDrain(set []*state.Volume) (bool, error) {
	n, target := p.snap.Node(set[0].NodeID), p.snap.Node(set[0].Conversion.To)
	if n.Drain == nil {
		return false, errors.New("the drain was canceled")
	}

	isOfSet := func(d directory, v *state.Volume) bool { return d.Key() == v.Key() }
	for _, u := range p.directoryUnits(n.ID) {
		isUnchanged := u.obstacle == nil && slices.EqualFunc(u.directories, set, isOfSet)
		if isUnchanged && target != nil && len(p.rejections(u.unit, target)) == 0 {
			return p.mayStop(u.unit), nil
		}
	}
	return false, errors.New("its allocations cannot move")
}

// convertsOn reports whether a directory of a draining node is being converted, or is about to be.
func (p *Planner) convertsOn(n *state.Node) bool {
	if p.snap.Level() < feature.VolumeConversion {
		return false
	}

	for v := range p.snap.Volumes() {
		if v.Conversion != nil && p.snap.VolumeNode(v.Key()) == n.ID {
			return true
		}
	}
	return !p.snap.Passive() && p.requestForDrain(n) != nil
}

// FollowDrain returns the keys of the directories and named volumes that the drain of a node would convert and move. A
// directory that has not been measured counts as small. obstacles is the result of DrainObstacles.
func (p *Planner) FollowDrain(nodeID string, obstacles map[string]string) (keys []string) {
	if p.snap.Level() < feature.VolumeConversion || p.snap.Passive() {
		return nil
	}

	isStuck := func(v *state.Volume) bool { return obstacles[v.Key()] != "" }
	for _, u := range p.directoryUnits(nodeID) {
		switch pooled := u.pooled(); {
		case u.obstacle != nil, slices.ContainsFunc(pooled, isStuck):
		case len(pooled) > 0, p.destination(u) != nil:
			for _, d := range u.directories {
				keys = append(keys, d.Key())
			}
		}
	}
	return keys
}

// PoolAfterDrain returns what a drain would convert a directory to if its unit can move, or nil.
func PoolAfterDrain(snap *state.Snapshot, key string) *state.PoolVolume {
	if snap.Passive() {
		return nil
	}

	d, _ := automatic(snap, key, state.ConvertForDrain) // it has no pool after an error
	return d.pool
}

// joinIdle merges the volumes that a stopped, periodic or parameterized job mounts together, so that it can still start
// after a drain. The image of a converted directory does not record what it was written with.
func joinIdle(snap *state.Snapshot, byKey map[string]*unit) {
	if snap.Level() < feature.VolumeConversion {
		return
	}

	for j := range snap.Jobs() {
		if !j.Stop && !j.StartsRuns() {
			continue
		}
		for i := range j.TaskGroups {
			if g := &j.TaskGroups[i]; g.MountsVolumes() {
				joinMounted(snap, byKey, j, g)
			}
		}
	}
}

func joinMounted(snap *state.Snapshot, byKey map[string]*unit, j *state.Job, g *state.TaskGroup) {
	requests := snap.VolumeRequests(j, g)
	for index := range max(1, g.Count) {
		var joined *unit
		for _, r := range requests {
			switch u := byKey[snap.VolumeKey(j.Namespace, r.SourceOf(index), r.Named())]; {
			case u == nil || r.At != "" || u.volumes[0].Deleted:
			case joined == nil:
				joined = u
			case u != joined && u.nodeID() == joined.nodeID():
				joined.absorb(u, byKey)
			}
		}
	}
}
