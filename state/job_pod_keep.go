package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// IsFromKubernetes reports whether a group stands for a pod, even if it was converted below level 6.
func (g *TaskGroup) IsFromKubernetes() bool {
	return g.Pod != nil || slices.ContainsFunc(g.Tasks, func(t Task) bool {
		return t.isPodContainer() && t.Config["docker_defaults"] == nil // Compose services set it
	})
}

// KeepPods completes a job that lacks the pod blocks of its stored versions, as one from an older client or from before
// level 6 does. A group gets the block of the newest version with the same tasks. If there is none, it only keeps the
// rule that no older version starts on its data, and KeepPods reports that.
func (s *Snapshot) KeepPods(j *Job) (lost bool) {
	stored := s.Job(j.Namespace, j.ID)
	if stored == nil || stored.Purge {
		return false
	}

	j.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if g.Pod != nil || !g.IsFromKubernetes() {
			continue
		}

		var wasPod bool
		if g.Pod, wasPod = s.storedPod(stored, j, g); wasPod && g.Pod == nil {
			g.Update.NoFallback, lost = g.Update.NoFallback || g.RollsOut(), true
		}
	}
	return lost
}

// storedPod returns the pod block of the newest version with a group's tasks, and whether any version has a block.
func (s *Snapshot) storedPod(stored, j *Job, g *TaskGroup) (pod *Pod, wasPod bool) {
	for _, v := range s.JobVersions(j.Namespace, j.ID) {
		before := v.Group(g.Name)
		if v.CreateIndex != stored.CreateIndex || before == nil || before.Pod == nil {
			continue
		}

		if v.PodChecksum(before) == j.PodChecksum(g) {
			return before.Pod, true
		}
		wasPod = true
	}
	return nil, wasPod
}

// StartsKubernetesJob reports whether j stands for a Kubernetes Job that would run from its start if it was registered.
func (s *Snapshot) StartsKubernetesJob(j *Job) bool {
	stored := s.Job(j.Namespace, j.ID)
	return j.Type == JobTypeBatch && !j.StartsRuns() && slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		return g.IsFromKubernetes() && (stored == nil || stored.Stop || !SameWork(stored, j, g.Name))
	})
}

// RevertSkips reports whether RevertStack leaves a job as it is instead of restoring a version. An earlier Kubernetes
// Job, such as a migration, would run on newer data.
func (s *Snapshot) RevertSkips(version *Job) bool {
	if version == nil || s.Level() < feature.PodBlock {
		return false
	}

	spec := *version
	s.KeepPods(&spec)

	source := s.Submission(version.Namespace, version.ID, version.Version)
	isConverted := source == nil || s.Release(version).Origin == FromManifests
	if source != nil && s.Level() < feature.ReleaseRecords {
		isConverted = conversionHeading().MatchString(source.Source)
	}

	isHandwritten := !spec.isKubernetesJob() && !isConverted
	return len(spec.HookEvents()) > 0 || !isHandwritten && s.StartsKubernetesJob(&spec)
}
