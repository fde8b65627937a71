package poolplan

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// restoreUnit is a set of restores that need the same node, because allocations mount several of their volumes.
type restoreUnit struct {
	restores []*state.VolumeRestore
	users    []restoreUser
}

// restoreUser is an index of a group that mounts a restored volume, even if its job is not running.
type restoreUser struct {
	User
	last *state.Alloc // its newest allocation, or nil
	keys []string     // of the unit's volumes that it mounts
}

// restoreUnits partitions the restores, including those that have ended.
func restoreUnits(snap *state.Snapshot) (units []*restoreUnit) {
	byKey, unitOf := map[string][]*state.VolumeRestore{}, map[*state.VolumeRestore]*restoreUnit{}
	for _, r := range snap.VolumeRestores() {
		byKey[r.Key] = append(byKey[r.Key], r)
		if unitOf[r] != nil {
			continue
		}

		u := &restoreUnit{restores: append([]*state.VolumeRestore{r}, snap.RestoredWith(r)...)}
		for _, member := range u.restores {
			unitOf[member] = u
		}
	}

	for _, user := range volumeUsers(snap) {
		mounted := user.mounted(snap, byKey)
		if len(mounted) == 0 {
			continue
		}

		u := unitOf[mounted[0]]
		for _, r := range mounted {
			user.keys = append(user.keys, r.Key)
			if other := unitOf[r]; other != u {
				u.restores, u.users = append(u.restores, other.restores...), append(u.users, other.users...)
				for _, moved := range other.restores {
					unitOf[moved] = u
				}
			}
		}
		u.users = append(u.users, user)
	}

	for _, r := range snap.VolumeRestores() {
		if u := unitOf[r]; u.restores[0] == r {
			units = append(units, u)
		}
	}
	return units
}

// mounted returns the restores of the user's data. A named volume has one for each node.
func (u restoreUser) mounted(snap *state.Snapshot, byKey map[string][]*state.VolumeRestore) []*state.VolumeRestore {
	var node *state.Node
	if u.last != nil {
		node = snap.Node(u.last.NodeID)
	}

	var own []*state.VolumeRestore
	for _, key := range snap.VolumeKeysOn(u.Job, u.Group, u.Index, node) {
		for _, r := range byKey[key] {
			matches := len(snap.VolumeOwner(key).Nodes) == 1 && u.Index == 0 && !state.OnEveryNode(u.Job.Type)
			if node != nil {
				matches = r.Origin == node.ID || r.Origin == snap.RestoredTo(key, node.ID, u.last.CreateIndex)
			}
			if matches || r.Origin == "" {
				own = append(own, r)
			}
		}
	}
	return own
}

// volumeUsers lists the indexes of all groups that mount volumes.
func volumeUsers(snap *state.Snapshot) (users []restoreUser) {
	for j := range snap.Jobs() {
		for i := range j.TaskGroups {
			if g := &j.TaskGroups[i]; !j.Purge && len(j.VolumeRequests(g)) > 0 {
				users = append(users, groupUsers(snap, j, g)...)
			}
		}
	}
	return users
}

func groupUsers(snap *state.Snapshot, j *state.Job, g *state.TaskGroup) (users []restoreUser) {
	newest := map[int]*state.Alloc{}
	for index := range max(1, j.CountInForce(g)) {
		newest[index] = nil
	}
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		old := newest[a.Index]
		if a.TaskGroup == g.Name && (old == nil || old.CreateIndex < a.CreateIndex) {
			newest[a.Index] = a
		}
	}

	for _, index := range slices.Sorted(maps.Keys(newest)) {
		users = append(users, restoreUser{User: User{Job: j, Group: g, Index: index}, last: newest[index]})
	}
	return users
}

// waiting returns the users that need room on the unit's node.
func (u *restoreUnit) waiting(snap *state.Snapshot) []User {
	var all unit
	for _, user := range u.users {
		j := user.Job
		wanted := !j.Stop && j.Type == state.JobTypeService && user.Index < j.CountInForce(user.Group)
		if !wanted || user.last != nil && snap.Live(user.last) {
			continue
		}

		for _, r := range j.VolumeRequests(user.Group) {
			if v, exclusive := Written(snap, j, user.Group, &r, user.Index); v != nil {
				user.written = append(user.written, v.Key())
				if exclusive {
					user.exclusive = append(user.exclusive, v.Key())
				}
			}
		}
		all.users = append(all.users, user.User)
	}
	return all.residents()
}
