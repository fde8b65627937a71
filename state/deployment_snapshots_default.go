package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// defaultVolumes returns the names of the volumes that a new version of a group can change without listing them: those
// that it writes to, and those of the job's groups that it depends on, directly or not. From level 8 on.
func (s *Snapshot) defaultVolumes(j *Job, g *TaskGroup) (names []string) {
	isDeployed := !RunsToEnd(j.Type) && g.Schedule == nil
	if s.meta.Level < feature.DefaultSnapshots || !isDeployed {
		return nil
	}

	reached := []*TaskGroup{g}
	for i := 0; i < len(reached); i++ {
		names = append(names, s.writtenNames(j, reached[i])...)
		for _, d := range reached[i].DependsOn {
			if other := j.Group(d.Group); d.On(j) == j.ID && other != nil && !slices.Contains(reached, other) {
				reached = append(reached, other)
			}
		}
	}
	return sortedSet(names)
}

// writtenNames returns the names of the volumes that a group writes to, as a volume block would name them.
func (s *Snapshot) writtenNames(j *Job, g *TaskGroup) (names []string) {
	for _, r := range j.VolumeRequests(g) {
		if r.ReadOnly {
			continue
		}
		for _, name := range r.Names(g.Count) {
			// A pattern can give a Docker volume another key, which then is not that of a pool volume.
			if !r.Named() || s.VolumeKey(j.Namespace, name, true) == s.VolumeKey(j.Namespace, name, false) {
				names = append(names, name)
			}
		}
	}
	return names
}

// defaultKeys returns the keys of the defaultVolumes that are pool volumes with data, and reports whether another one
// is a directory, which may be converted during the update.
func (s *Snapshot) defaultKeys(j *Job, g *TaskGroup) (pooled []string, hasDirectory bool) {
	for _, name := range s.defaultVolumes(j, g) {
		key := s.VolumeKey(j.Namespace, name, false)
		switch v := s.Volume(key); {
		case !s.mayHaveData(key):
		case v == nil:
			hasDirectory = hasDirectory || !s.OffersHostVolume(key)
		case v.Pool != nil && (v.Pool.Created || v.Pool.Adopted):
			pooled = append(pooled, key)
		case !v.Remote():
			hasDirectory = true
		}
	}
	return pooled, hasDirectory
}

// SnapshotKeys returns the keys of the volumes of which an update of a group takes a snapshot.
func (s *Snapshot) SnapshotKeys(j *Job, g *TaskGroup) []string {
	keys, _ := s.defaultKeys(j, g)
	for _, name := range j.listedVolumes(g) {
		keys = append(keys, s.VolumeKey(j.Namespace, name, false))
	}
	return sortedSet(keys)
}

// coverVolumes sets Rollout.Covered for the new version j, and reports whether it writes to a directory.
func (t *tx) coverVolumes(j *Job) (hasDirectory bool) {
	var covered []string
	for i := range j.TaskGroups {
		pooled, directory := t.next.defaultKeys(j, &j.TaskGroups[i])
		covered, hasDirectory = append(covered, pooled...), hasDirectory || directory
	}
	if len(covered) > 0 {
		j.Rollout.Covered = sortedSet(covered)
	}
	return hasDirectory
}

// deploysForSnapshots reports whether the new version j of a service needs a rollout although it replaces all its
// allocations at once. The rollout has no groups, and holds the snapshots. old may be nil.
func (t *tx) deploysForSnapshots(old, j *Job) bool {
	if t.next.meta.Level < feature.DefaultSnapshots || j.Type != JobTypeService || isFirstDeployment(old) {
		return false
	}

	hasPoolVolume := slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		pooled, _ := t.next.defaultKeys(j, &g)
		return len(pooled) > 0
	})
	return hasPoolVolume && (old.Rollout != nil || !SameCode(old, j))
}

// holdsOnlySnapshots reports whether a rollout is one of deploysForSnapshots that has succeeded. It has not observed
// whether its version works.
func (t *tx) holdsOnlySnapshots(r *Rollout) bool {
	return t.next.meta.Level >= feature.DefaultSnapshots && len(r.Groups) == 0 && r.succeeded()
}

// isFirstDeployment reports whether the version that follows old, which may be nil, replaces none that has run.
func isFirstDeployment(old *Job) bool { return old == nil || old.Purge || old.NeverStarted() }

// reopenForSnapshots starts a rollout that has inherited an ended status, because only groups outside it have changed.
func (t *tx) reopenForSnapshots(r *Rollout, scales bool) {
	if t.next.meta.Level < feature.DefaultSnapshots || scales || !r.Ended() {
		return
	}

	inheritsFailure := len(r.Groups) == 0 && !r.succeeded()
	if r.AwaitsSnapshots() || inheritsFailure {
		r.Status, r.Description = RolloutRunning, ""
		r.Fresh, r.Restarted, r.Overdue = false, false, false
	}
}

// HasUnusedSnapshots reports whether a group may change a volume that the job's version has not started on yet.
func (s *Snapshot) HasUnusedSnapshots(j *Job, g *TaskGroup) bool {
	if j.Rollout == nil || !slices.Contains(j.Rollout.SnapshotGroups, g.Name) {
		return false
	}
	return slices.ContainsFunc(j.Rollout.Snapshots, func(u UpdateSnapshot) bool {
		return !u.Used && s.mayChange(j, g, anyIndex, u)
	})
}

// followVolume updates the deployments in progress for a volume that has just been stored. old may be nil.
func (t *tx) followVolume(old, v *Volume) {
	if t.next.meta.Level < feature.DefaultSnapshots || old == nil || old.Pool == nil || v.Pool == nil {
		return
	}

	isConverted := v.Pool.Created && !old.Pool.Created
	isWaived := v.Pool.Policy.NoUpdateSnapshots && !old.Pool.Policy.NoUpdateSnapshots
	if !isConverted && !isWaived {
		return
	}

	for _, j := range slices.Collect(t.next.Jobs()) {
		switch r := j.Rollout; {
		case r == nil || r.Ended() || len(r.SnapshotGroups) == 0:
		case isWaived && r.hasUnusedSnapshot(v.Key()):
			all := slices.Clone(r.Snapshots)
			all[indexOfSnapshot(all, v.Key())].Waived = true
			t.setSnapshots(j, all)
		case isConverted && indexOfSnapshot(r.Snapshots, v.Key()) < 0 && t.next.isAboutToChange(j, v.Key()):
			t.snapshotConverted(j, v)
		}
	}
}

// isAboutToChange reports whether a job's deployment will start something on a volume, and has not done so yet.
func (s *Snapshot) isAboutToChange(j *Job, key string) bool {
	groups := slices.DeleteFunc(slices.Clone(j.Rollout.SnapshotGroups), func(name string) bool {
		return !slices.Contains(s.SnapshotKeys(j, j.Group(name)), key)
	})
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		isNew := a.JobVersion == j.Version && a.CreateIndex > j.JobModifyIndex
		if isNew && slices.Contains(groups, a.TaskGroup) && s.mayChangeAny(j, j.Group(a.TaskGroup), a.Index, key) {
			return false
		}
	}

	own, _ := j.BeforeTask()
	hasMigrated := own != nil && j.Rollout.Before != nil && j.Rollout.Before.JobID != ""
	if hasMigrated && slices.Contains(s.SnapshotKeys(j, own), key) {
		return false
	}
	return len(groups) > 0
}

// snapshotConverted makes a deployment wait for a snapshot of a volume that was a directory when it began.
func (t *tx) snapshotConverted(old *Job, v *Volume) {
	j := *old
	j.Rollout = old.Rollout.clone()
	j.Rollout.Covered = sortedSet(append(slices.Clone(j.Rollout.Covered), v.Key()))

	isRollback := j.Rollout.Latest != nil && j.Rollout.Latest.RolledBack
	j.Rollout.Snapshots = append(j.Rollout.Snapshots, UpdateSnapshot{
		Volume: v.Key(), Name: snapshotName(old), Optional: isRollback, Waived: v.Pool.Policy.NoUpdateSnapshots,
	})
	t.putJob(&j)
}

// needsDefaultSnapshots reports whether the job, which may be nil, relies on restores that it does not ask for.
func (j *Job) needsDefaultSnapshots() bool {
	return j != nil && slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		listed := g.Update.SnapshotVolumes()
		isUnlisted := func(source string) bool { return !slices.Contains(listed, source) }
		writesUnlisted := slices.ContainsFunc(g.writableSources(), isUnlisted)
		if g.Update.RevertData && len(listed) == 0 {
			return slices.ContainsFunc(g.VolumeRequests(), func(r VolumeRequest) bool { return !r.ReadOnly })
		}

		restoresByDefault := !g.Update.RevertData && len(g.writableSources()) > 0
		return g.Update.NewerImages == NewerImagesAuto && (writesUnlisted || restoresByDefault)
	})
}
