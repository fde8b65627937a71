package state

import (
	"fmt"
	"strings"
	"unicode"
)

// MaxSubmissionBytes limits the size of a stored job file, including its input variables.
const MaxSubmissionBytes = 128 << 10

// Formats of a Submission.
const (
	FormatHCL  = "hcl2"
	FormatJSON = "json"
)

// Submission is the source text of a job file with the values of its input variables. Field names are those of Nomad's
// API.
type Submission struct {
	Source        string            // the job file
	Format        string            // a Format constant
	Variables     string            `json:",omitempty"` // contents of all variable files, merged
	VariableFlags map[string]string `json:",omitempty"` // variables set individually
}

// VersionSubmission is the source of one job version, and is deleted with that version. From level 3 on.
type VersionSubmission struct {
	Namespace string
	JobID     string
	Version   uint64
	Submission
	CreateIndex uint64
	ModifyIndex uint64
}

func submissionTable() tableSpec[VersionSubmission] {
	return tableSpec[VersionSubmission]{
		name:    "submissions",
		backup:  backupPlain,
		key:     func(s *VersionSubmission) string { return versionKey(s.Namespace, s.JobID, s.Version) },
		indexes: func(s *VersionSubmission) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
	}
}

// Submission returns the source of a job version, or nil if none is stored.
func (s *Snapshot) Submission(namespace, id string, version uint64) *Submission {
	row := tableOf[VersionSubmission](s).get(versionKey(namespace, id, version))
	if row == nil {
		return nil
	}
	return &row.Submission
}

// Check returns why the submission is invalid, or "" if it is valid.
func (s *Submission) Check() string {
	size := len(s.Source) + len(s.Variables)
	for name, value := range s.VariableFlags {
		size += len(name) + len(value)
	}
	switch {
	case s.Source == "":
		return "the source is empty"
	case s.Format != FormatHCL && s.Format != FormatJSON:
		return fmt.Sprintf("the format is %q, expected %s or %s", truncate(s.Format, maxNameBytes), FormatHCL,
			FormatJSON)
	case size > MaxSubmissionBytes:
		return fmt.Sprintf("the source is %d bytes long, the limit is %d", size, MaxSubmissionBytes)
	}
	return ""
}

// putSubmission stores the source of a version. It replaces an earlier source, which may differ in its comments. An
// invalid submission is silently dropped, because it is only informational.
func (t *tx) putSubmission(result RegisterJobResult, text *Submission) {
	if text == nil || text.Check() != "" {
		return
	}
	table := tableOf[VersionSubmission](t.next)
	row := VersionSubmission{Namespace: result.Namespace, JobID: result.JobID, Version: result.Version,
		Submission: *text}
	if old := table.get(table.key(&row)); old != nil {
		row.CreateIndex = old.CreateIndex
		if sameJSON(&old.Submission, text) {
			return
		}
	}
	table.put(t, &row)
}

// removeSubmission deletes the source of a pruned version.
func (t *tx) removeSubmission(version *Job) {
	table := tableOf[VersionSubmission](t.next)
	key := versionKey(version.Namespace, version.ID, version.Version)
	if table.get(key) != nil {
		table.remove(t, key)
	}
}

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
	case strings.ContainsFunc(name, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }):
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
	t.next.versions.put(t, &v)
	same := *j
	t.putJob(&same)
}
