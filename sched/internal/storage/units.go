package storage

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// User is an index of a task group that mounts a pool volume itself, as opposed to a snapshot of it.
type User struct {
	Job    *state.Job
	Group  *state.TaskGroup
	Index  int
	Alloc  *state.Alloc // the allocation that should be running, or nil
	Writes bool
}

func (u User) name() string { return state.CopyName(u.Job.ID, u.Group.Name, u.Index) }

// unit is a set of volumes with the same primary node that must stay together, because allocations mount several.
type unit struct {
	volumes []*state.Volume // in key order
	users   []User
}

func (u *unit) nodeID() string { return u.volumes[0].NodeID }

func (u *unit) any(match func(*state.Volume) bool) bool { return slices.ContainsFunc(u.volumes, match) }

func (u *unit) all(match func(*state.Volume) bool) bool { return len(u.where(match)) == len(u.volumes) }

func (u *unit) where(match func(*state.Volume) bool) []*state.Volume {
	return slices.DeleteFunc(slices.Clone(u.volumes), func(v *state.Volume) bool { return !match(v) })
}

func (u *unit) moving() bool { return u.any(func(v *state.Volume) bool { return v.Pool.Move != nil }) }

func (u *unit) keys() (keys []string) {
	for _, v := range u.volumes {
		keys = append(keys, v.Key())
	}
	return keys
}

// unitsOf partitions the pool volumes into units. Those that are moving come first, so that their targets are reserved
// before others are chosen.
func unitsOf(snap *state.Snapshot) (units []*unit) {
	byKey := map[string]*unit{}
	for v := range snap.PoolVolumes() {
		byKey[v.Key()] = &unit{volumes: []*state.Volume{v}}
	}
	if len(byKey) == 0 {
		return nil
	}
	for j := range snap.Jobs() {
		if j.Stop || j.StartsRuns() {
			continue
		}
		j = snap.WithRetainedGroups(j)
		for i := range j.TaskGroups {
			addUsers(snap, byKey, j, &j.TaskGroups[i])
		}
	}
	for v := range snap.PoolVolumes() {
		if u := byKey[v.Key()]; u.volumes[0] == v {
			units = append(units, u)
		}
	}
	slices.SortStableFunc(units, func(a, b *unit) int { return prefer(a.moving(), b.moving()) })
	return units
}

// addUsers adds the indexes of a group to the units of their volumes, and merges the units that an index connects.
func addUsers(snap *state.Snapshot, byKey map[string]*unit, j *state.Job, g *state.TaskGroup) {
	if !g.MountsVolumes() {
		return
	}
	requests, live := snap.VolumeRequests(j, g), map[int]*state.Alloc{}
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == g.Name && a.IsToRun() && !a.Canary {
			live[a.Index] = a
		}
	}
	count := j.CountInForce(g)
	if j.Sleeps(g) { // its volumes must stay where it can wake
		count = 1
	}
	for index := range count {
		if state.RunsToEnd(j.Type) && live[index] == nil && j.Blocked == nil { // it has finished
			continue
		}
		addUser(snap, byKey, User{Job: j, Group: g, Index: index, Alloc: live[index]}, requests)
	}
}

func addUser(snap *state.Snapshot, byKey map[string]*unit, user User, requests []state.VolumeRequest) {
	var joined *unit
	for _, r := range requests {
		u := byKey[snap.VolumeKey(user.Job.Namespace, r.SourceOf(user.Index), r.Named())]
		if u == nil || r.At != "" || u.volumes[0].Deleted {
			continue
		}
		user.Writes = user.Writes || !r.ReadOnly
		switch {
		case joined == nil:
			joined = u
		case u != joined && u.nodeID() == joined.nodeID():
			joined.absorb(u, byKey)
		}
	}
	if joined != nil {
		joined.users = append(joined.users, user)
	}
}

func (u *unit) absorb(other *unit, byKey map[string]*unit) {
	for _, v := range other.volumes {
		byKey[v.Key()] = u
	}
	u.volumes, u.users = append(u.volumes, other.volumes...), append(u.users, other.users...)
	slices.SortFunc(u.volumes, func(a, b *state.Volume) int { return cmp.Compare(a.Key(), b.Key()) })
}

// groups returns one user of each task group.
func (u *unit) groups() []User {
	return slices.CompactFunc(slices.Clone(u.users), func(a, b User) bool { return a.Group == b.Group })
}
