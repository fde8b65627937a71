package state

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/stabletext"
)

// defaultsFor returns Job.Defaults for the version of a job that follows old, which may be nil. A new job gets only
// defaults that every node implements, so that they do not exclude nodes during an upgrade. source may be nil.
func (s *Snapshot) defaultsFor(old, j *Job, source *Submission) int {
	switch {
	case s.meta.Level < feature.ImageDefaults || !j.HasContainers():
		return 0
	case old != nil && !old.Purge && old.HasContainers():
		return old.Defaults
	case j.convertedBeforeLevel6(source):
		return 0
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

// convertedBeforeLevel6 reports whether a job's file has the converter's heading, but none of the settings with which
// later conversions choose their defaults. Nothing else tells such a file from a new one.
func (j *Job) convertedBeforeLevel6(source *Submission) bool {
	if source == nil || !conversionHeading().MatchString(source.Source) {
		return false
	}

	chooses := func(t Task) bool { return t.Config["docker_defaults"] != nil || t.isPodContainer() }
	return !slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return slices.ContainsFunc(g.Tasks, chooses) })
}

var conversionHeading = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile("(?m)^# Converted from .* by `drover convert`")
})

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

// NeedsImageDefaults reports whether a group has volumes, secret files or routes that depend on UsesImageDefaults.
func (j *Job) NeedsImageDefaults(g *TaskGroup) bool {
	isSecret := func(t Template) bool {
		dir, _, _ := TaskDir(t.DestPath)
		return dir == "secrets"
	}
	readsSecrets := func(t Task) bool {
		return j.UsesImageDefaults(&t) && (len(t.Identities) > 0 || slices.ContainsFunc(t.Templates, isSecret))
	}

	return j.UsesVolumeDefaults(g) || slices.ContainsFunc(g.Tasks, readsSecrets) ||
		slices.ContainsFunc(g.AllServices(), func(s Service) bool { return j.usesExposedPort(g, &s) })
}

// DefaultHostname returns the host name of an allocation whose group sets none. With volumes, replacements get the same
// name, because programs such as RabbitMQ store their data under it.
func (j *Job) DefaultHostname(g *TaskGroup, a *Alloc) string {
	const maxLabel = 63
	if j == nil || !j.UsesVolumeDefaults(g) {
		return fmt.Sprintf("%.8s", a.ID)
	}

	name, suffix := j.ID, strconv.Itoa(a.Index)
	if g.Name != j.ID {
		name += "-" + g.Name
	}
	if g.UsesDockerDNS() { // JOB-ALIAS-1 resolves to the first replica
		suffix = strconv.Itoa(a.Index + 1)
	}
	if OnEveryNode(j.Type) { // all allocations have the same index
		suffix = fmt.Sprintf("%.8s", a.NodeID)
	}

	label := strings.Join(strings.FieldsFunc(stabletext.ToLower(name), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	}), "-")
	if label == "" || len(label)+1+len(suffix) > maxLabel {
		label = fmt.Sprintf("%.46s%.4x", label, sha256.Sum256([]byte(name)))
	}
	return label + "-" + suffix
}
