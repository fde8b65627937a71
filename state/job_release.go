package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// ReleaseOrigin is what a job version was made from.
type ReleaseOrigin string

// Values of ReleaseOrigin.
const (
	FromJobFile   ReleaseOrigin = "job"       // written by a user
	FromDeploy    ReleaseOrigin = "deploy"    // written by `drover deploy` or the web UI's form
	FromCompose   ReleaseOrigin = "compose"   // a Compose project that was applied
	FromConverted ReleaseOrigin = "converted" // a job file that was converted from a Compose project
	FromManifests ReleaseOrigin = "manifests" // Kubernetes manifests
)

// Release records what a job version was made of. It is not part of the specification, so changing it creates no
// version and restarts no task. From level 8 on.
type Release struct {
	Origin ReleaseOrigin
	// Commit is the Git commit of the checkout that was applied. StackVersion has that of a Git source.
	Commit string  `json:",omitempty"`
	Dirty  bool    `json:",omitempty"` // the checkout had changes that were not committed
	Builds []Build `json:",omitempty"`
	// Overrides is the path of the cluster variable with the changes of `drover job env`. The leader sets it.
	Overrides string `json:",omitempty"`

	// The other fields describe a Compose project.
	Extended bool     `json:",omitempty"` // it has x-drover
	Notes    []string `json:",omitempty"` // IDs of the notes that an apply has printed

	Args   ProjectArgs `json:",omitzero"`
	Inputs []Input     `json:",omitempty"` // set by the leader
	// Variables is the path of the cluster variable with the values of the inputs that are variables.
	Variables string `json:",omitempty"`

	Project     Project           `json:",omitzero"`  // its directory
	DefaultName bool              `json:",omitempty"` // the job is named after that directory
	Seeds       map[string]string `json:",omitempty"` // digests of the files that volumes were filled from, by volume
	Files       []string          `json:",omitempty"` // in writable mounts; the next release removes those it lacks

	// Generation rises when an apply changes the inputs, and a revert returns to an earlier one. The leader sets it.
	Generation uint64 `json:",omitempty"`
	// Creator identifies the checkout that has made the first record, as in Input.Holders. The leader sets it.
	Creator string `json:",omitempty"`
	// DockerNode is the ID of the node from whose Docker this version has moved. Its services prefer to start there.
	DockerNode string `json:",omitempty"`
}

// Build records where an image was built from. It names the image's digest, so it never describes a later image.
type Build struct {
	Digest string // of the image, abbreviated
	Commit string `json:",omitempty"` // "" unless the directory is in Git
	Dirty  bool   `json:",omitempty"` // the directory had changes that were not committed
	Project
}

// Project identifies a directory of sources across checkouts. Its fields are hashes, or "" if they are unknown.
type Project struct {
	Root   string `json:",omitempty"` // the repository's first commit, which a shallow clone lacks
	Remote string `json:",omitempty"` // the owner and the name in the URL of the repository's origin
	Subdir string `json:",omitempty"` // the directory's path in the repository
	Path   string `json:",omitempty"` // the directory's absolute path
}

// Same reports whether Git or the path shows that two directories are of one project. A fork is not, because it cannot
// be told from another project that began with the same template.
func (p Project) Same(other Project) bool {
	equal := func(a, b string) bool { return a != "" && a == b }

	otherRemote := p.Remote != "" && other.Remote != "" && p.Remote != other.Remote
	switch {
	case otherRemote:
		return false
	case equal(p.Remote, other.Remote), equal(p.Root, other.Root): // a shallow clone has no root
		return p.Subdir == other.Subdir
	}
	return equal(p.Path, other.Path)
}

// InGit reports whether the directory is known to be in a repository.
func (p Project) InGit() bool { return p.Root != "" || p.Remote != "" }

// Revision returns "3f2a1c9", "3f2a1c9-dirty", or "" if there is no commit.
func (r Release) Revision() string { return revision(r.Commit, r.Dirty) }

// Revision is like Release.Revision.
func (b Build) Revision() string { return revision(b.Commit, b.Dirty) }

func revision(commit string, dirty bool) string {
	isID := len(commit) >= 40 && len(commit) <= 64 && strings.Trim(commit, "0123456789abcdef") == ""
	switch {
	case !isID:
		return ""
	case dirty:
		return commit[:7] + "-dirty"
	}
	return commit[:7]
}

// Build returns the record of a task's image.
func (r Release) Build(image string) (Build, bool) {
	_, digest, _ := strings.Cut(image, "@")
	for _, b := range r.Builds {
		if digest != "" && b.Digest == ShortDigest(digest) {
			return b, true
		}
	}
	return Build{}, false
}

// BuildsOf returns the first record for each of a job's images.
func (r Release) BuildsOf(j *Job) (builds []Build) {
	for _, g := range j.TaskGroups {
		for _, t := range g.Tasks {
			image, _ := t.TaskImage()
			if b, found := r.Build(image); found && !slices.Contains(builds, b) {
				builds = append(builds, b)
			}
		}
	}
	return builds
}

// Check returns why the record is invalid, or "" if it is valid.
func (r Release) Check() string {
	origins := []ReleaseOrigin{FromJobFile, FromDeploy, FromCompose, FromConverted, FromManifests}
	switch size := len(marshal(r)); {
	case !slices.Contains(origins, r.Origin):
		return fmt.Sprintf("the origin is %q, expected one of %q", truncate(string(r.Origin), maxNameBytes), origins)
	case r.Commit != "" && r.Revision() == "":
		return fmt.Sprintf("%q is not the full ID of a commit", truncate(r.Commit, maxNameBytes))
	case size > MaxSubmissionBytes:
		return fmt.Sprintf("it is %d bytes long, the limit is %d", size, MaxSubmissionBytes)
	}
	return ""
}

// Release returns the record of a stored version of a job. Runs and scheduled groups share that of their job.
func (s *Snapshot) Release(j *Job) Release {
	if r := s.storedRelease(j.Namespace, j.ID, j.Version); r != nil {
		return *r
	}
	if owner := s.Job(j.Namespace, cmp.Or(j.ScheduleOf, j.ParentID)); owner != nil {
		return s.Release(owner)
	}

	if s.Level() < feature.ReleaseRecords {
		return InferRelease(j, s.fileBefore(j))
	}
	return Release{Origin: FromJobFile}
}

// ReleaseChangedSince reports whether the record of a job's current version was written after a Raft index. That can
// happen without any change of the job.
func (s *Snapshot) ReleaseChangedSince(namespace, id string, index uint64) bool {
	j := s.Job(namespace, id)
	if j == nil {
		return false
	}
	row := tableOf[VersionSubmission](s).get(versionKey(namespace, id, j.Version))
	return row != nil && row.ModifyIndex > index
}

func (s *Snapshot) storedRelease(namespace, id string, version uint64) *Release {
	if row := tableOf[VersionSubmission](s).get(versionKey(namespace, id, version)); row != nil {
		return row.Release
	}
	return nil
}

// CopiedVersion returns the stored version that a specification was read from, or nil.
func (s *Snapshot) CopiedVersion(spec *Job) *Job {
	if v := s.JobVersion(spec.Namespace, spec.ID, spec.Version); v != nil && v.CreateIndex == spec.CreateIndex {
		return v
	}
	return nil
}

// inheritRelease gives the new version j the record of the version that its specification was copied from, as in a
// rollback, or else that of the version old, which may be nil.
func (t *tx) inheritRelease(old, spec, j *Job) {
	copied := t.next.CopiedVersion(spec)
	if copied == nil && (old == nil || old.Purge) {
		return
	}
	stored := t.next.storedRelease(j.Namespace, j.ID, cmp.Or(copied, old).Version)
	if stored == nil {
		return
	}

	r := *stored
	r.Builds = r.BuildsOf(j)
	if copied == nil {
		r.Commit, r.Dirty = "", false
	}
	t.storeRelease(j, r)
}

// putRelease stores the record of a registration, if it has one. A version keeps the commit that created it.
func (t *tx) putRelease(result RegisterJobResult, given *Release) {
	if given == nil {
		return
	}

	j, r := t.next.Job(result.Namespace, result.JobID), *given
	if stored := t.next.storedRelease(j.Namespace, j.ID, j.Version); stored != nil && !result.Changed {
		r.Commit, r.Dirty = stored.Commit, stored.Dirty
	}
	t.storeRelease(j, r)
}

func (t *tx) storeRelease(j *Job, r Release) {
	t.editSubmission(j.Namespace, j.ID, j.Version, func(row *VersionSubmission) { row.Release = &r })
}

func needsRelease(r *Release) int { return needs(feature.ReleaseRecords, r != nil) }
