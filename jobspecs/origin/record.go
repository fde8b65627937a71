package origin

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/drover-io/drover/state"
)

// This file records where the images of a job version were built from.
//
// A record is a comment in the version's stored job file. It therefore follows rollbacks, and changing it neither
// creates a version nor restarts a task. It names its image's digest, so it never describes a later image.

// ProjectMarker is in the stored source of every applied Compose project. Its text cannot change: stored sources have
// it, and a leader at level 7 refuses a release without it.
const ProjectMarker = "\n# Services that run as an earlier release converted them:"

// Build describes one build.
type Build struct {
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
func (r Build) Revision() string {
	switch {
	case !commitID.MatchString(r.Commit):
		return ""
	case r.Dirty:
		return r.Commit[:7] + "-dirty"
	}
	return r.Commit[:7]
}

// Builds returns the records of a job file, which may be nil.
func Builds(source *state.Submission) (records []Build) {
	if source == nil {
		return nil
	}

	for _, m := range recordLine.FindAllStringSubmatch(source.Source, -1) {
		var r Build
		if err := json.Unmarshal([]byte(m[1]), &r); err == nil && r.Digest != "" { // users can edit the file
			records = append(records, r)
		}
	}
	return records
}

// FindBuild returns the record of a task's image.
func FindBuild(source *state.Submission, image string) (Build, bool) {
	return find(Builds(source), image)
}

func find(records []Build, image string) (Build, bool) {
	_, digest, _ := strings.Cut(image, "@")
	for _, r := range records {
		if r.Digest == state.ShortDigest(digest) {
			return r, true
		}
	}
	return Build{}, false
}

// WriteBuilds replaces the records of a job's file, which may be nil, with the first of records for each of the job's images.
func WriteBuilds(source *state.Submission, job *state.Job, records []Build) {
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
