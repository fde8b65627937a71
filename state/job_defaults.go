package state

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/feature"
)

// defaultsFor returns Job.Defaults for the version of a job that follows old, which may be nil. A new job gets only
// defaults that every node implements, so that they do not exclude nodes during an upgrade.
func (s *Snapshot) defaultsFor(old, j *Job) int {
	switch {
	case s.meta.Level < feature.ImageDefaults || !j.HasContainers():
		return 0
	case old != nil && !old.Purge && old.HasContainers():
		return old.Defaults
	}
	if parent := s.Job(j.Namespace, j.ParentID); parent != nil {
		return parent.Defaults
	}

	for n := range s.Nodes() {
		if n.Level < feature.ImageDefaults && n.Status != NodeStatusDown {
			return 0
		}
	}
	return feature.ImageDefaults
}

// UsesImageDefaults reports whether a task gets what images expect from Docker: new volumes start with the image's
// files, VOLUME directories survive restarts, and a host name stays with its volumes.
func (j *Job) UsesImageDefaults(t *Task) bool {
	byDefault := j.Defaults >= feature.ImageDefaults && !t.isPodContainer()
	requested := t.Config["docker_defaults"] == true || t.Config["docker_defaults"] == "true"
	return t.isContainer() && (byDefault || requested)
}

// isPodContainer reports whether the task has the two settings of every container that was converted from Kubernetes.
func (t *Task) isPodContainer() bool {
	return t.ExpandEnv != nil && !*t.ExpandEnv && t.Config["mount_task_dirs"] == false
}

// UsesVolumeDefaults reports whether a group has volumes and a task for which UsesImageDefaults holds.
func (j *Job) UsesVolumeDefaults(g *TaskGroup) bool {
	return slices.ContainsFunc(g.Tasks, func(t Task) bool { return j.UsesImageDefaults(&t) }) &&
		(g.MountsVolumes() || g.MountsInlineShares())
}

// DefaultHostname returns the host name of an allocation whose group has its own network and sets no name. With
// volumes, replacements get the same name, because programs such as RabbitMQ store their data under it.
func (j *Job) DefaultHostname(g *TaskGroup, a *Alloc) string {
	const maxLabel = 63
	if j == nil || !j.UsesVolumeDefaults(g) {
		return fmt.Sprintf("%.8s", a.ID)
	}

	name, suffix := j.ID, strconv.Itoa(a.Index)
	if g.Name != j.ID {
		name += "-" + g.Name
	}
	if OnEveryNode(j.Type) { // all allocations have the same index
		suffix = fmt.Sprintf("%.8s", a.NodeID)
	}

	label := strings.Join(strings.FieldsFunc(strings.ToLower(name), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	}), "-")
	if label == "" || len(label)+1+len(suffix) > maxLabel {
		label = fmt.Sprintf("%.46s%.4x", label, sha256.Sum256([]byte(name)))
	}
	return label + "-" + suffix
}
