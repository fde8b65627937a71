package kubernetes

import (
	"bytes"
	"slices"
	"strconv"
)

// noteFiles reports what a container may not expect of the files that it mounts.
func (t *task) noteFiles(m mount, all []projection) {
	if m.subPath == "" {
		t.note(m.position, "keys are regular files, not links into a ..data directory")
	}

	uid, gid := t.ids()
	if valueOr(uid, 0) == 0 || t.w.pod.SecurityContext.FSGroup != nil {
		return
	}
	readable := 0o004
	if valueOr(gid, -1) == 0 || slices.Contains(t.w.pod.SecurityContext.SupplementalGroups, 0) {
		readable = 0o040
	}

	for _, p := range all {
		isClosed := func(item keyToPath) bool { return valueOr(item.Mode, p.mode)&readable == 0 }
		if slices.ContainsFunc(p.Items, isClosed) || len(p.Items) == 0 && isClosed(keyToPath{}) {
			t.note(p.position, "as in Kubernetes, a key belongs to root, so user "+strconv.Itoa(*uid)+" may be unable "+
				"to read it; set fsGroup")
		}
	}
}

// notePodRuntime reports where nodes differ from the kubelet.
func (c *converter) notePodRuntime(w *workload) {
	security := w.pod.SecurityContext
	if security.FSGroup != nil && slices.ContainsFunc(w.sortedVolumes(), (*podVolume).takesFSGroup) {
		text := "clears the setuid and setgid bits of the files in a claim"
		if security.FSGroupChangePolicy != "OnRootMismatch" {
			text += ", and opens them to the group for every new pod; if a program rejects that, set " +
				"fsGroupChangePolicy: OnRootMismatch"
		}
		c.note(security.field("fsGroup"), text)
	}
	if w.pod.RestartPolicy == "Never" && len(w.pod.Containers) > 1 {
		c.note(w.pod.field("restartPolicy"), "if a container cannot be started, the others may be stopped")
	}
}

// noteAPIName reports the files that mention the address of the Kubernetes API.
func (c *converter) noteAPIName() {
	for _, f := range c.in.Files {
		if bytes.Contains(f.Text, []byte("kubernetes.default")) {
			c.notes.Add(f.Name, "kubernetes.default does not resolve, because Drover has no Kubernetes API")
		}
	}
}
