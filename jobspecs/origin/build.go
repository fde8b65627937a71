package origin

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// ProjectMarker is in the stored source of every applied Compose project. Its text cannot change: stored sources have
// it, and a leader at level 7 refuses a release without it.
const ProjectMarker = "\n# Services that run as an earlier release converted them:"

// Build records where an image of a job version was built from.
//
// It is stored as a comment in the version's job file. It therefore follows rollbacks, and changing it neither creates
// a version nor restarts a task. It names its image's digest, so it never describes a later image.
type Build struct {
	Digest string // of the image, abbreviated
	Commit string `json:",omitempty"` // "" unless the directory is in Git
	Dirty  bool   `json:",omitempty"` // the directory had changes that were not committed
	Project
}

const buildComment = "// drover build: "

var (
	recordLine = regexp.MustCompile(`(?m)^` + buildComment + `(.*)\n?`)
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
	return buildOfImage(Builds(source), image)
}

func buildOfImage(records []Build, image string) (Build, bool) {
	_, digest, _ := strings.Cut(image, "@")
	for _, r := range records {
		if r.Digest == state.ShortDigest(digest) {
			return r, true
		}
	}
	return Build{}, false
}

// WriteBuilds replaces the records of a job's file, which may be nil, with the first of records for each of the job's
// images.
func WriteBuilds(source *state.Submission, job *state.Job, records []Build) {
	if source == nil || source.Format != state.FormatHCL {
		return
	}

	var lines string
	for _, g := range job.TaskGroups {
		for _, t := range g.Tasks {
			image, _ := t.TaskImage()
			r, found := buildOfImage(records, image)
			text, _ := json.Marshal(r) // strings and booleans cannot fail
			if found && !strings.Contains(lines, string(text)) {
				lines += buildComment + string(text) + "\n"
			}
		}
	}

	source.Source = recordLine.ReplaceAllString(source.Source, "")
	if lines != "" {
		source.Source = strings.TrimRight(source.Source, "\n") + "\n" + lines
	}
}

// SameImages reports whether a converted job names the tasks and images of the stored one. source may be nil.
func SameImages(j, stored *state.Job, source *state.Submission) bool {
	after := &j.TaskGroups[0]
	before := stored.Group(after.Name)
	same := func(a, b state.Task) bool { return a.Name == b.Name && !namesOtherImage(&a, &b, source) }
	return before != nil && slices.EqualFunc(before.Tasks, after.Tasks, same)
}

// namesOtherImage reports whether a task has another tag than before, or another digest that pinning did not add.
func namesOtherImage(before, after *state.Task, source *state.Submission) bool {
	parse := func(t *state.Task) state.ImageRef {
		image, _ := t.TaskImage()
		ref, _ := state.ParseImage(image) // the driver reports an invalid name
		return ref
	}

	old, ref := parse(before), parse(after)
	image, _ := after.TaskImage()
	isWritten := ref.Digest != "" && source != nil && strings.Contains(source.Source, image)
	return old.Name != ref.Name || (isWritten && old.Digest != ref.Digest)
}

// Project identifies the source of a build across checkouts. Its fields are hashes, or "" if they are unknown.
type Project struct {
	Root   string `json:",omitempty"` // the repository's first commit, which a shallow clone lacks
	Remote string `json:",omitempty"` // the owner and the name in the URL of the repository's origin
	Subdir string `json:",omitempty"` // the directory's path in the repository
	Path   string `json:",omitempty"` // the directory's absolute path

	Dockerfile string `json:",omitempty"` // its contents
}

// Compare reports whether two builds are of the same project. Unless Git or the path shows that they are, another
// first commit or Dockerfile counts as proof that they are not.
func (p Project) Compare(other Project) (same, certain bool) {
	equal := func(a, b string) bool { return a != "" && a == b }
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }

	// Another remote alone proves nothing: it may be a fork, a renamed repository, or a project from the same template.
	otherRemote := differ(p.Remote, other.Remote)
	switch {
	case equal(p.Remote, other.Remote), equal(p.Root, other.Root) && !otherRemote: // a shallow clone has no root
		return p.Subdir == other.Subdir, true
	case equal(p.Path, other.Path) && !otherRemote:
		return true, true
	}
	return false, differ(p.Root, other.Root) || differ(p.Dockerfile, other.Dockerfile)
}
