package poolplan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// User is an index of a task group that mounts a pool volume itself, as opposed to a snapshot of it.
type User struct {
	Job    *state.Job
	Group  *state.TaskGroup
	Index  int
	Alloc  *state.Alloc // the allocation that should be running, or nil
	Writes bool

	written, exclusive []string // keys of the volumes that it writes to, and of those that no other user may write to
}

func (u User) name() string { return state.CopyName(u.Job.ID, u.Group.Name, u.Index) }

// unit is a set of volumes with the same primary node that must stay together, because allocations mount several.
type unit struct {
	volumes []*state.Volume // in key order
	users   []User
	split   bool // an allocation also needs a volume on another node

	following []*state.Volume // directories that are converted to join its move, see awaitDirectories

	misfits map[string][]string // cache of Planner.misfit, by node ID
}

func (u *unit) nodeID() string { return u.volumes[0].NodeID }

func (u *unit) any(match func(*state.Volume) bool) bool { return slices.ContainsFunc(u.volumes, match) }

func (u *unit) all(match func(*state.Volume) bool) bool { return len(u.where(match)) == len(u.volumes) }

func (u *unit) where(match func(*state.Volume) bool) []*state.Volume {
	return slices.DeleteFunc(slices.Clone(u.volumes), func(v *state.Volume) bool { return !match(v) })
}

func (u *unit) moving() bool { return u.any(func(v *state.Volume) bool { return v.Pool.Move != nil }) }

func (u *unit) keys() (keys []string) {
	for _, v := range slices.Concat(u.volumes, u.following) {
		keys = append(keys, v.Key())
	}
	return keys
}

// nameOf names a volume in a message about a unit, unless that could reveal it to another namespace.
func (u *unit) nameOf(v *state.Volume) string {
	if u.any(func(o *state.Volume) bool { return o.Namespace != v.Namespace }) {
		return "one of the allocation's volumes"
	}
	return fmt.Sprintf("volume %q", v.Name)
}

// unitsOf partitions the pool volumes into units. Those that are moving come first, so that their targets are reserved
// before others are chosen.
func unitsOf(snap *state.Snapshot, placer Placer) (units []*unit) {
	byKey := map[string]*unit{}
	for v := range snap.PoolVolumes() {
		byKey[v.Key()] = &unit{volumes: []*state.Volume{v}}
	}
	if len(byKey) == 0 {
		return nil
	}
	addJobs(snap, placer, byKey)
	joinReported(snap, byKey)
	joinIdle(snap, byKey)
	for v := range snap.PoolVolumes() {
		if u := byKey[v.Key()]; u.volumes[0] == v {
			units = append(units, u)
		}
	}
	slices.SortStableFunc(units, func(a, b *unit) int { return order.Prefer(a.moving(), b.moving()) })
	return units
}

// addJobs adds the users of all jobs that are to run.
func addJobs(snap *state.Snapshot, placer Placer, byKey map[string]*unit) {
	for j := range snap.Jobs() {
		if j.Stop || j.StartsRuns() {
			continue
		}
		j = snap.WithRetainedGroups(j)
		for i := range j.TaskGroups {
			addUsers(snap, placer, byKey, j, &j.TaskGroups[i])
		}
	}
}

// joinReported merges the unused volumes that were last written together, so that those of a stopped job stay together.
func joinReported(snap *state.Snapshot, byKey map[string]*unit) {
	unused := map[string]string{} // keys by ID
	for v := range snap.PoolVolumes() {
		if !v.Deleted && len(byKey[v.Key()].users) == 0 {
			unused[v.Pool.ID] = v.Key()
		}
	}

	for v := range snap.PoolVolumes() {
		if unused[v.Pool.ID] == "" {
			continue
		}
		for _, id := range v.Pool.WrittenWith() {
			if u, o := byKey[v.Key()], byKey[unused[id]]; o != nil && o != u && o.nodeID() == u.nodeID() {
				u.absorb(o, byKey)
			}
		}
	}
}

// addUsers adds the indexes of a group to the units of their volumes, and merges the units that an index connects.
func addUsers(snap *state.Snapshot, placer Placer, byKey map[string]*unit, j *state.Job, g *state.TaskGroup) {
	if !g.MountsVolumes() && !fallbackMountsVolumes(snap, j, g) {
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

		user, mounted := User{Job: j, Group: g, Index: index, Alloc: live[index]}, requests
		if next := placer.Successor(user); next.Job != j {
			mounted = snap.VolumeRequests(next.Job, next.Group)
		}
		addUser(snap, byKey, user, mounted)
	}
}

// fallbackMountsVolumes reports whether a group has volumes in a version that its deployment may still return to.
func fallbackMountsVolumes(snap *state.Snapshot, j *state.Job, g *state.TaskGroup) bool {
	if j.Rollout == nil || j.Rollout.Status == state.RolloutSuccessful {
		return false
	}

	older := snap.FallbackVersion(j, g.Name)
	return older != nil && older.Group(g.Name) != nil && older.Group(g.Name).MountsVolumes()
}

func addUser(snap *state.Snapshot, byKey map[string]*unit, user User, requests []state.VolumeRequest) {
	var joined *unit
	for _, r := range requests {
		u := byKey[snap.VolumeKey(user.Job.Namespace, r.SourceOf(user.Index), r.Named())]
		if u == nil || r.At != "" || u.volumes[0].Deleted {
			continue
		}
		user.Writes = user.Writes || !r.ReadOnly
		if v, exclusive := Written(snap, user.Job, user.Group, &r, user.Index); v != nil {
			user.written = append(user.written, v.Key())
			if exclusive {
				user.exclusive = append(user.exclusive, v.Key())
			}
		}
		switch {
		case joined == nil:
			joined = u
		case u != joined && u.nodeID() == joined.nodeID():
			joined.absorb(u, byKey)
		case u != joined:
			joined.split, u.split = true, true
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
	u.split = u.split || other.split
	u.volumes, u.users = append(u.volumes, other.volumes...), append(u.users, other.users...)
	slices.SortFunc(u.volumes, func(a, b *state.Volume) int { return cmp.Compare(a.Key(), b.Key()) })
}

// residents returns the users that need room wherever the volumes are. That leaves out batch work next to a service,
// and writers that have to wait for another one.
func (u *unit) residents() (residents []User) {
	users := slices.DeleteFunc(slices.Clone(u.users), func(user User) bool { return state.RunsToEnd(user.Job.Type) })
	if len(users) == 0 {
		users = slices.Clone(u.users)
	}
	if !slices.ContainsFunc(users, func(user User) bool { return len(user.exclusive) > 0 }) {
		return users
	}

	slices.SortStableFunc(users, func(a, b User) int {
		return cmp.Or(order.Prefer(a.Alloc != nil, b.Alloc != nil), order.Prefer(a.Group.Singleton, b.Group.Singleton))
	})
	for _, user := range users {
		if !slices.ContainsFunc(residents, func(o User) bool { return o.excludes(user) || user.excludes(o) }) {
			residents = append(residents, user)
		}
	}
	return residents
}

func (u User) excludes(o User) bool {
	return slices.ContainsFunc(u.exclusive, func(key string) bool { return slices.Contains(o.written, key) })
}

// groups returns one resident of each task group.
func (u *unit) groups() []User {
	return slices.CompactFunc(u.residents(), func(a, b User) bool { return a.Group == b.Group })
}
