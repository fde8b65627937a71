package state

import "fmt"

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

// VersionSubmission is the source and the record of one job version, and is deleted with that version. It may lack
// either of them. From level 3 on.
type VersionSubmission struct {
	Namespace string
	JobID     string
	Version   uint64
	Submission
	CreateIndex uint64
	ModifyIndex uint64

	Release *Release `json:",omitempty"` // from level 8 on
	// Scales is the version of a job in a stack of which this one changes only the counts. From level 8 on.
	Scales *uint64 `json:",omitempty"`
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
	if row == nil || row.Source == "" {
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
	t.editSubmission(result.Namespace, result.JobID, result.Version, func(row *VersionSubmission) {
		row.Submission = *text
	})
}

// editSubmission creates or changes the row of a version.
func (t *tx) editSubmission(namespace, id string, version uint64, edit func(*VersionSubmission)) {
	table := tableOf[VersionSubmission](t.next)
	row := VersionSubmission{Namespace: namespace, JobID: id, Version: version}
	old := table.get(table.key(&row))
	if old != nil {
		row = *old
	}

	edit(&row)
	if old == nil || !sameJSON(old, &row) {
		table.put(t, &row)
	}
}

// removeSubmission deletes the source of a pruned version.
func (t *tx) removeSubmission(version *Job) {
	table := tableOf[VersionSubmission](t.next)
	key := versionKey(version.Namespace, version.ID, version.Version)
	if table.get(key) != nil {
		table.remove(t, key)
	}
}
