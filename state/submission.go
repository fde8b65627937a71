package state

import "fmt"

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

func submissionTable() kind[VersionSubmission] {
	return kind[VersionSubmission]{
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
