package state

import (
	"fmt"
	"strings"
	"unicode"
)

// MaxSubmissionBytes bounds the text of a job file that is kept with a version, with the values of its variables.
const MaxSubmissionBytes = 128 << 10

// Formats of a Submission.
const (
	FormatHCL  = "hcl2"
	FormatJSON = "json"
)

// Submission is the text of a job file, with what was given for its variables: what a person reads and changes. Its
// names are Nomad's.
type Submission struct {
	Source        string            // the job file
	Format        string            // a Format constant
	Variables     string            `json:",omitempty"` // of files of variables, as one such file
	VariableFlags map[string]string `json:",omitempty"` // given one by one, as text
}

// VersionSubmission is the text from which a version of a job was made. It goes with the version. From level 3 on.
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
		key:     func(s *VersionSubmission) string { return versionKey(s.Namespace, s.JobID, s.Version) },
		indexes: func(s *VersionSubmission) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
	}
}

// Submission is the text from which a version of a job was made, nil where none is kept.
func (s *Snapshot) Submission(namespace, id string, version uint64) *Submission {
	row := tableOf[VersionSubmission](s).get(versionKey(namespace, id, version))
	if row == nil {
		return nil
	}
	return &row.Submission
}

// Check says what is wrong with a submission, "" if nothing is.
func (s *Submission) Check() string {
	size := len(s.Source) + len(s.Variables)
	for name, value := range s.VariableFlags {
		size += len(name) + len(value)
	}
	switch {
	case s.Source == "":
		return "it is empty"
	case s.Format != FormatHCL && s.Format != FormatJSON:
		return fmt.Sprintf("its format is %q, not %s or %s", truncate(s.Format, maxNameBytes), FormatHCL, FormatJSON)
	case size > MaxSubmissionBytes:
		return fmt.Sprintf("it has %d bytes, at most %d are kept", size, MaxSubmissionBytes)
	}
	return ""
}

// keepText notes from which text a version was made. One that was registered before takes over the newer text, which
// may differ in its comments. A text that is not as it should be is not kept: it decides nothing.
func (t *tx) keepText(of RegisterJobResult, text *Submission) {
	if text == nil || text.Check() != "" {
		return
	}
	table := tableOf[VersionSubmission](t.next)
	row := VersionSubmission{Namespace: of.Namespace, JobID: of.JobID, Version: of.Version, Submission: *text}
	if old := table.get(table.key(&row)); old != nil {
		row.CreateIndex = old.CreateIndex
		if sameJSON(&old.Submission, text) {
			return
		}
	}
	table.put(t, &row)
}

// dropText forgets the text of a version that is gone.
func (t *tx) dropText(version *Job) {
	table := tableOf[VersionSubmission](t.next)
	key := versionKey(version.Namespace, version.ID, version.Version)
	if table.get(key) != nil {
		table.remove(t, key)
	}
}

// VersionTag is a name that a user gave a version of a job: a tagged version is kept. From level 3 on.
type VersionTag struct {
	Name        string
	Description string `json:",omitempty"`
	TaggedTime  int64  // cluster time, nanoseconds since the Unix epoch
}

// TagVersion names a version of a job. A version has one tag at most, a new one replaces it.
type TagVersion struct {
	RequestID   string
	Namespace   string
	JobID       string
	JobVersion  uint64
	Name        string
	Description string `json:",omitempty"`
	Time        int64
}

// UntagVersion takes a name from the version that has it.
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

// CheckVersionTag says what is wrong with the name of a tag, "" if nothing is.
func CheckVersionTag(name string) string {
	switch {
	case name == "":
		return "a tag needs a name"
	case len(name) > maxNameBytes:
		return fmt.Sprintf("the name of a tag must be at most %d bytes, is %d", maxNameBytes, len(name))
	case strings.Trim(name, "0123456789") == "":
		return fmt.Sprintf("%q would be taken for the number of a version", name)
	case strings.ContainsFunc(name, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }):
		return fmt.Sprintf("the name of a tag has no spaces and no control characters, %q does", name)
	}
	return ""
}

// TaggedVersion is the version of a job that has a tag, nil for none.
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
		return nil, fmt.Errorf("tag version %d of job %q: version %d has the tag %q; remove it there first: %w",
			v.Version, j.ID, has.Version, c.Name, ErrConflict)
	}
	t.tag(j, v, &VersionTag{c.Name, truncate(c.Description, maxTextBytes), t.now})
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
	t.tag(j, v, nil)
	t.pruneVersions(j.Namespace, j.ID)
	return Done{Index: t.index}, nil
}

// tag gives a version a tag, nil for none. The job's row changes too, so that who watches the job sees it.
func (t *tx) tag(j, version *Job, tag *VersionTag) {
	v := *version
	v.VersionTag = tag
	t.next.versions.put(t, &v)
	same := *j
	t.putJob(&same)
}
