package state

import "slices"

// RunningMigration returns an allocation that is migrating a volume whose snapshot a job's deployment awaits, or nil. A
// migration is a BeforeDeploy command, or a group that others wait for to complete. A snapshot from its middle would
// suit no version.
func (s *Snapshot) RunningMigration(j *Job) *Alloc {
	var keys []string
	for _, u := range s.DueSnapshots(j) {
		// Without a writer nothing changes the volume, and a migration may be waiting for this very update.
		if u.Awaited() && s.hasWriter(u.Volume) {
			keys = append(keys, u.Volume)
		}
	}
	if len(keys) == 0 {
		return nil
	}

	for other := range s.Jobs() {
		isOwn := other.Namespace == j.Namespace && other.VisibleID() == j.ID
		mayMigrate := other.OneOff != nil || slices.ContainsFunc(other.TaskGroups, hasDependencies)
		if !isOwn && !mayMigrate {
			continue
		}

		for a := range s.AllocsByJob(other.Namespace, other.ID) {
			v := s.migratingVersion(other, a)
			if v != nil && (isOwn || s.mayChangeAny(v, v.Group(a.TaskGroup), anyIndex, keys...)) {
				return a
			}
		}
	}
	return nil
}

func hasDependencies(g TaskGroup) bool { return len(g.DependsOn) > 0 }

// migratingVersion returns the version of a service whose migration an allocation of job j runs, or nil.
func (s *Snapshot) migratingVersion(j *Job, a *Alloc) *Job {
	if !s.Holds(a) {
		return nil
	}

	v := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if s.mayRunBefore(a) {
		return s.JobVersion(v.Namespace, v.ParentID, v.OneOff.Version)
	}
	if v == nil || !v.AwaitsCompletion(a.TaskGroup) {
		return nil
	}

	// Such a group has no timeout. One that cannot start, keeps crashing or is to be stopped must not hold up its fix.
	isStarting := v.Version == j.Version && j.Rollout != nil && !j.Rollout.Ended()
	isWorking := a.ClientStatus == ClientRunning && (a.Serves() || a.TaskStates.Restarts() == 0)
	if (isStarting || isWorking) && (!a.Migrate || a.TerminalDesired()) {
		return v
	}
	return nil
}
