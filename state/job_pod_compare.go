package state

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// sameTasks reports whether a running allocation of a group can change from one job version to the other in place.
func sameTasks(a, b *Job, group string) bool {
	ga, gb := a.Group(group), b.Group(group)
	switch {
	case ga == nil || gb == nil || !sameImages(ga, gb):
		return false
	case ga.Pod == nil && gb.Pod == nil:
		return sameJSON(restartFieldsOf(a, ga), restartFieldsOf(b, gb))
	case ga.Pod != nil && gb.Pod != nil && !sameJSON(ga.Pod.restartFields(), gb.Pod.restartFields()):
		return false
	}
	return sameJSON(podRestartFieldsOf(a, ga), podRestartFieldsOf(b, gb))
}

// restartFields returns the part of a pod block, which may be nil, whose change replaces allocations.
func (p *Pod) restartFields() *Pod {
	if p == nil {
		return nil
	}
	return &Pod{
		TemplateHash: p.TemplateHash, FSGroup: p.FSGroup, FSGroupChange: p.FSGroupChange,
		RestartPolicy: p.RestartPolicy, TerminationLogs: p.TerminationLogs, Volumes: p.Volumes,
	}
}

// podRestartFieldsOf is restartFieldsOf without the pod block, the network policy (see Job.PolicyChanged) and the
// access mode that only reflects a count above 1.
func podRestartFieldsOf(j *Job, g *TaskGroup) restartFields {
	w := restartFieldsOf(j, g)
	w.Group.Pod = nil

	w.Group.Networks = slices.Clone(g.Networks)
	for i := range w.Group.Networks {
		w.Group.Networks[i].AllowFrom = nil
	}

	for name, r := range w.Group.Volumes {
		if r.AccessMode == "single-node-multi-writer" && g.Volumes[name].CapacityMB > 0 {
			r.AccessMode = ""
			w.Group.Volumes[name] = r
		}
	}
	return w
}

// sameBatchTemplate reports whether two versions of a batch job's group are unedited conversions of the same pod
// template. They then differ only in what other objects contribute, which applies to later allocations.
func sameBatchTemplate(a, b *Job, group string) bool {
	ga, gb := a.Group(group), b.Group(group)
	if !a.IsBatchPod(group) || !b.IsBatchPod(group) || !sameJSON(ga.Pod.restartFields(), gb.Pod.restartFields()) {
		return false
	}

	sameImage := func(x, y Task) bool { return sameJSON(x.Config["image"], y.Config["image"]) }
	return slices.EqualFunc(ga.Tasks, gb.Tasks, sameImage) &&
		ga.Pod.Checksum == a.PodChecksum(ga) && gb.Pod.Checksum == b.PodChecksum(gb)
}

// PodChecksum returns the value of Pod.Checksum for an unedited group. It ignores the digests that pinning adds to
// images, and volume.create. Job files store the result, so it must not change between releases.
func (j *Job) PodChecksum(g *TaskGroup) string {
	w := podRestartFieldsOf(j, g)
	for name, r := range w.Group.Volumes {
		r.Create = false
		w.Group.Volumes[name] = r
	}

	for i := range w.Group.Tasks {
		t := &w.Group.Tasks[i]
		image, _ := t.TaskImage()
		if ref, err := ParseImage(image); err == nil {
			t.Config = maps.Clone(t.Config)
			t.Config["image"] = ref.Name
		}
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(marshal(restartFields{
		Name: w.Name, Meta: w.Meta, Group: w.Group, Upstreams: w.Upstreams,
	})))
}

// IsBatchPod reports whether a group has a pod block and belongs to a batch job.
func (j *Job) IsBatchPod(group string) bool {
	if j.Type != JobTypeBatch {
		return false
	}

	g := j.Group(group)
	return g != nil && g.Pod != nil
}

// isKubernetesJob reports whether the job stands for a Kubernetes Job, or for a Pod that is not restarted.
func (j *Job) isKubernetesJob() bool {
	return j.Type == JobTypeBatch && !j.StartsRuns() &&
		slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return g.Pod != nil })
}

// WasLastAttempt reports whether a failed allocation of a batch pod has used up the attempts of its own job version. A
// later version with more attempts does not revive it.
func (s *Snapshot) WasLastAttempt(a *Alloc) bool {
	v := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	return v != nil && v.IsBatchPod(a.TaskGroup) && v.Group(a.TaskGroup).ReschedulePolicy.Exhausted(a)
}

// changesPodPolicy reports whether a new version of a job gives a pod another network policy than a stored version.
func (s *Snapshot) changesPodPolicy(j *Job) bool {
	for _, v := range s.JobVersions(j.Namespace, j.ID) {
		for i := range j.TaskGroups {
			after, before := &j.TaskGroups[i], v.Group(j.TaskGroups[i].Name)
			isPod := before != nil && (before.Pod != nil || after.Pod != nil)
			if isPod && !slices.Equal(before.AllowFrom(), after.AllowFrom()) {
				return true
			}
		}
	}
	return false
}
