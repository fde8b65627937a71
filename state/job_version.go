package state

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/drover-io/drover/internal/sizeof"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// VersionTag is a user-defined name for a job version. Tagged versions are not pruned. From level 3 on.
type VersionTag struct {
	Name        string
	Description string `json:",omitempty"`
	TaggedTime  int64  // cluster time, nanoseconds since the Unix epoch
}

// TagVersion tags a job version, replacing its previous tag.
type TagVersion struct {
	RequestID   string
	Namespace   string
	JobID       string
	JobVersion  uint64
	Name        string
	Description string `json:",omitempty"`
	Time        int64
}

// UntagVersion removes a tag from the job version that has it.
type UntagVersion struct {
	RequestID string
	Namespace string
	JobID     string
	Name      string
	Time      int64
}

func (c TagVersion) info() commandInfo {
	return commandInfo{
		kind: "TagVersion", level: 3, at: c.Time, request: c.RequestID,
		object: fmt.Sprintf("tag %q of job %s/%s", truncate(c.Name, maxNameBytes), c.Namespace, c.JobID),
	}
}

func (c UntagVersion) info() commandInfo {
	return commandInfo{
		kind: "UntagVersion", level: 3, at: c.Time, request: c.RequestID,
		object: fmt.Sprintf("removal of tag %q of job %s/%s", truncate(c.Name, maxNameBytes), c.Namespace, c.JobID),
	}
}

// CheckVersionTag returns why name is not a valid tag name, or "" if it is valid.
func CheckVersionTag(name string) string {
	switch {
	case name == "":
		return "the tag name must not be empty"
	case len(name) > maxNameBytes:
		return fmt.Sprintf("the tag name must be at most %d bytes, got %d", maxNameBytes, len(name))
	case strings.Trim(name, "0123456789") == "":
		return fmt.Sprintf("%q would be mistaken for a version number", name)
	case strings.ContainsFunc(name, func(r rune) bool { return unicode.IsSpace(r) || !isPrintable(r) }):
		return fmt.Sprintf("the tag name must not contain spaces or control characters, got %q", name)
	}
	return ""
}

// TaggedVersion returns the version of a job that has the tag, or nil.
func (s *Snapshot) TaggedVersion(j *Job, tag string) *Job {
	for _, v := range s.JobVersions(j.Namespace, j.ID) {
		if v.CreateIndex == j.CreateIndex && v.VersionTag != nil && v.VersionTag.Name == tag {
			return v
		}
	}
	return nil
}

func (c TagVersion) apply(t *tx) (any, error) {
	if problem := CheckVersionTag(c.Name); problem != "" {
		return nil, fmt.Errorf("tag version %d of job %q: %s: %w", c.JobVersion, c.JobID, problem, ErrInvalid)
	}
	j := t.next.Job(c.Namespace, c.JobID)
	if j == nil {
		return nil, fmt.Errorf("tag version %d of job %q in namespace %q: %w", c.JobVersion, c.JobID, c.Namespace,
			ErrNotFound)
	}
	v := t.next.JobVersion(j.Namespace, j.ID, c.JobVersion)
	if v == nil || v.CreateIndex != j.CreateIndex {
		return nil, fmt.Errorf("tag version %d of job %q: %w", c.JobVersion, j.ID, ErrNotFound)
	}
	if has := t.next.TaggedVersion(j, c.Name); has != nil && has.Version != v.Version {
		return nil,
			fmt.Errorf("tag version %d of job %q: version %d already has the tag %q; remove it from that version "+
				"first: %w",
				v.Version, j.ID, has.Version, c.Name, ErrConflict)
	}
	t.setVersionTag(j, v, &VersionTag{c.Name, truncate(c.Description, maxTextBytes), t.now})
	return Done{Index: t.index}, nil
}

func (c UntagVersion) apply(t *tx) (any, error) {
	j := t.next.Job(c.Namespace, c.JobID)
	if j == nil {
		return nil, fmt.Errorf("remove tag %q of job %q in namespace %q: %w",
			truncate(c.Name, maxNameBytes), c.JobID, c.Namespace, ErrNotFound)
	}
	v := t.next.TaggedVersion(j, c.Name)
	if v == nil {
		return nil, fmt.Errorf("remove tag %q of job %q: %w",
			truncate(c.Name, maxNameBytes), j.ID, ErrNotFound)
	}
	t.setVersionTag(j, v, nil)
	t.pruneVersions(j.Namespace, j.ID)
	return Done{Index: t.index}, nil
}

// setVersionTag sets or, if tag is nil, clears the tag of a version. It also rewrites the job's row to notify watchers.
func (t *tx) setVersionTag(j, version *Job, tag *VersionTag) {
	v := *version
	v.VersionTag = tag
	versionRows(t.next).put(t, &v)
	same := *j
	t.putJob(&same)
}

// JobBytes estimates the memory of a namespace's jobs. It reads all their versions and sources.
func (s *Snapshot) JobBytes(namespace string) (n int) {
	for j := range s.JobsByPrefix(namespace, "") {
		for _, v := range s.JobVersions(namespace, j.ID) {
			n += sizeof.Value(v) + sizeof.Value(s.Submission(namespace, v.ID, v.Version))
		}
	}
	return n
}

// acceptRollback returns the job old after spec was submitted. Once a user has submitted what a finished rollback has
// restored, the job runs what was last asked for, and no longer counts as AutoReverted. From level 7 on.
func (t *tx) acceptRollback(old, spec *Job) *Job {
	if t.next.Level() < feature.AcceptRollback || !old.AutoReverted() || !old.SpecEqual(spec) {
		return old
	}
	if old.Rollout != nil && old.Rollout.Status != RolloutSuccessful {
		return old
	}

	j := *old
	j.Cause = cause.Other
	t.putJob(&j)
	return &j
}
