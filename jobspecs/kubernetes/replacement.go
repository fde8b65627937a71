package kubernetes

import (
	"github.com/drover-io/drover/state"
)

// writeChecksum completes the pod block of a batch job, and reports whether it did. The checksum covers the job as it
// is parsed.
func (w *workload) writeChecksum(parsed *state.Job) bool {
	runsOnce := w.jobType == state.JobTypeBatch && w.cron == nil
	if !runsOnce || w.podBlock == nil || parsed == nil {
		return false
	}

	w.podBlock.Set("checksum", parsed.PodChecksum(&parsed.TaskGroups[0]))
	return true
}

// noteReplaces reports something outside of the pod template whose change replaces a workload's long-running pods.
func (c *converter) noteReplaces(w *workload, at position, change string) {
	if w.jobType != state.JobTypeBatch {
		c.note(at, change+" replaces the pods, which Kubernetes would keep")
	}
}

// noteReplacements reports the causes of a replacement that apply to the whole workload.
func (c *converter) noteReplacements(w *workload) {
	if w.kind == "ReplicaSet" || w.kind == "ReplicationController" {
		c.noteReplaces(w, w.root, "a change of the template")
	}

	for _, p := range w.staticPorts {
		if p.object != w.object {
			c.noteReplaces(w, p.position, "adding, changing or removing this port")
		}
	}

	if account := c.objects[objectKey{"ServiceAccount", w.namespace, string(w.accountName())}]; account != nil {
		if at := account.root.field("imagePullSecrets"); !isEmpty(at.node) && len(w.pod.ImagePullSecrets) == 0 {
			c.noteReplaces(w, at, "a change of this list")
		}
	}
}

// noteMetadataUse reports a use of the downward API whose value can change although the template does not.
func (t *task) noteMetadataUse(ref *objectFieldSelector) {
	switch {
	case t.w.kind == "Pod":
		t.noteReplaces(t.w, ref.position, "a change of this value")
	case t.w.stateful != nil && ref.FieldPath == "metadata.labels":
		t.noteReplaces(t.w, ref.position, "changing replicas from or to 1")
	}
}
