package buildinfo

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/drover-io/drover/state"
)

// ProjectMarker is in the stored source of every applied Compose project. Its text cannot change: stored sources have
// it, and a leader at level 7 refuses a release without it.
const ProjectMarker = "\n# Services that run as an earlier release converted them:"

// Record describes one build.
type Record struct {
	Digest string // of the image, abbreviated
	Commit string `json:",omitempty"` // "" unless the directory is in Git
	Dirty  bool   `json:",omitempty"` // the directory had changes that were not committed
	Project
}

const comment = "// drover build: "

var (
	recordLine = regexp.MustCompile(`(?m)^` + comment + `(.*)\n?`)
	commitID   = regexp.MustCompile(`^[0-9a-f]{40,64}$`)
)

// Revision returns "3f2a1c9", "3f2a1c9-dirty", or "" if there is no commit.
func (r Record) Revision() string {
	switch {
	case !commitID.MatchString(r.Commit):
		return ""
	case r.Dirty:
		return r.Commit[:7] + "-dirty"
	}
	return r.Commit[:7]
}

// All returns the records of a job file, which may be nil.
func All(source *state.Submission) (records []Record) {
	if source == nil {
		return nil
	}

	for _, m := range recordLine.FindAllStringSubmatch(source.Source, -1) {
		var r Record
		if err := json.Unmarshal([]byte(m[1]), &r); err == nil && r.Digest != "" { // users can edit the file
			records = append(records, r)
		}
	}
	return records
}

// Find returns the record of a task's image.
func Find(source *state.Submission, image string) (Record, bool) { return find(All(source), image) }

func find(records []Record, image string) (Record, bool) {
	_, digest, _ := strings.Cut(image, "@")
	for _, r := range records {
		if r.Digest == state.ShortDigest(digest) {
			return r, true
		}
	}
	return Record{}, false
}

// Write replaces the records of a job's file, which may be nil, with the first of records for each of the job's images.
func Write(source *state.Submission, job *state.Job, records []Record) {
	if source == nil || source.Format != state.FormatHCL {
		return
	}

	var lines string
	for _, g := range job.TaskGroups {
		for _, t := range g.Tasks {
			image, _ := t.TaskImage()
			r, found := find(records, image)
			text, _ := json.Marshal(r) // strings and booleans cannot fail
			if found && !strings.Contains(lines, string(text)) {
				lines += comment + string(text) + "\n"
			}
		}
	}

	source.Source = recordLine.ReplaceAllString(source.Source, "")
	if lines != "" {
		source.Source = strings.TrimRight(source.Source, "\n") + "\n" + lines
	}
}
