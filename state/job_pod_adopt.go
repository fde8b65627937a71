package state

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// IsAdopted reports whether a group has the pod template with which it gained its pod block. No rollout has tried that
// template with the kubelet's owners and modes, so its containers and host names stay as they were without the block.
// The job may be nil.
func (j *Job) IsAdopted(g *TaskGroup) bool {
	return j != nil && g.Pod != nil && len(j.AdoptedPods) > 0 && slices.Contains(j.AdoptedPods, g.podID())
}

// Adopts reports whether a group of the job gains the pod block of a converted workload in place.
func (j *Job) Adopts(old *Job, g *TaskGroup) bool {
	before := old.Group(g.Name)
	return before != nil && before.Pod == nil && g.Pod != nil && g.Pod.TemplateHash != "" && sameTasks(old, j, g.Name)
}

func (g *TaskGroup) podID() string {
	return fmt.Sprintf("%s/%.8x", g.Name, sha256.Sum256(marshal(g.Pod.restartFields())))
}

// adoptedPods returns Job.AdoptedPods for the version that follows old, which may be nil. The entries outlast their
// templates, so that a revert restores the behavior.
func (s *Snapshot) adoptedPods(old, j *Job) (ids []string) {
	if parent := s.Job(j.Namespace, j.ParentID); j.ParentID != "" && parent != nil {
		return parent.AdoptedPods
	}
	if old == nil || old.Purge {
		return nil
	}

	for i := range j.TaskGroups {
		if g := &j.TaskGroups[i]; j.Adopts(old, g) {
			ids = append(ids, g.podID())
		}
	}
	if ids == nil {
		return old.AdoptedPods
	}
	return ids
}
