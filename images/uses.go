package images

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// Use is a task whose image has both a tag and a digest.
type Use struct {
	Job   *state.Job
	Group *state.TaskGroup
	Task  *state.Task
	Image string // the tag, as the job names it
	state.ImageRef
}

// Pinned returns the tasks of a job whose images have both a tag and a digest.
func Pinned(j *state.Job) (uses []Use) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			image, _ := g.Tasks[k].TaskImage()
			image = taskconfig.ImageName(image)
			tag, _, pinned := strings.Cut(image, "@")
			if !pinned || !strings.Contains(path.Base(tag), ":") {
				continue
			}
			if ref, err := state.ParseImage(image); err == nil {
				uses = append(uses, Use{Job: j, Group: g, Task: &g.Tasks[k], Image: tag, ImageRef: ref})
			}
		}
	}
	return uses
}

// WithoutDigests returns a copy of a job whose images are reduced to their tags.
func WithoutDigests(j *state.Job) *state.Job {
	bare := *j
	bare.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range bare.TaskGroups {
		g := &bare.TaskGroups[i]
		g.Tasks = slices.Clone(g.Tasks)
		for k := range g.Tasks {
			t := &g.Tasks[k]
			image, _ := t.TaskImage()
			if ref, _ := state.ParseImage(taskconfig.ImageName(image)); ref.Name != "" {
				t.Config = maps.Clone(t.Config)
				t.Config["image"] = ref.Name
			}
		}
	}
	return &bare
}

// Followed returns the tasks of a job whose tags are checked for newer images.
func Followed(snap *state.Snapshot, j *state.Job) []Use {
	return slices.DeleteFunc(Pinned(j), func(u Use) bool { return !u.followed(snap) })
}

// FollowedIn is Followed for all jobs of a namespace.
func FollowedIn(snap *state.Snapshot, namespace string) (uses []Use) {
	for j := range snap.JobsByPrefix(namespace, "") {
		uses = append(uses, Followed(snap, j)...)
	}
	return uses
}

// Updatable reports whether a job can get a new version without being started, or repeating finished work. Runs and
// the jobs of scheduled groups get their images from another job.
func Updatable(j *state.Job) bool {
	derived := j.ParentID != "" || j.ScheduleOf != "" || j.OneOff != nil
	return !j.Stop && !derived && (j.StartsRuns() || !state.RunsToEnd(j.Type))
}

func (u Use) followed(snap *state.Snapshot) bool {
	if !Updatable(u.Job) || u.Group.Update.NewerImages == state.NewerImagesIgnore {
		return false
	}

	// A registry may have an unrelated image under the name of an imported one.
	wasImported := snap.Image(u.Digest) != nil || imageimport.NamespaceOf(u.Name) != ""
	if wasImported || snap.FindImageFor(u.Job.Namespace, state.ImageRef{Name: u.Name}) != nil {
		return false
	}

	source := u.Source(snap)
	return source == nil || !NamesDigest(source, u.Digest)
}

func (u Use) automatic() bool { return u.Group.Update.NewerImages == state.NewerImagesAuto }

// Source returns the file of the newest version of the job in which the task has its digest, or nil. Versions that the
// cluster has created may have no file.
func (u Use) Source(snap *state.Snapshot) *state.Submission {
	for _, v := range snap.JobVersions(u.Job.Namespace, u.Job.ID) {
		g := v.Group(u.Group.Name)
		if v.CreateIndex != u.Job.CreateIndex || g == nil {
			continue
		}
		if t := g.Task(u.Task.Name); t == nil || t.ImageDigest() != u.Digest {
			continue
		}
		if source := snap.Submission(v.Namespace, v.ID, v.Version); source != nil {
			return source
		}
	}
	return nil
}

// NamesDigest reports whether a user has written a digest, which then stays.
func NamesDigest(source *state.Submission, digest string) bool {
	_, digits, _ := strings.Cut(digest, ":")
	texts := append(slices.Collect(maps.Values(source.VariableFlags)), source.Source, source.Variables)
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, digits) })
}

// Newer returns the images of a job whose tags are known to have moved.
func Newer(snap *state.Snapshot, j *state.Job) []state.NewerImage { return findings(snap, j, false) }

// NewerOrUnchecked is like Newer, but also returns the images whose last check has failed.
func NewerOrUnchecked(snap *state.Snapshot, j *state.Job) []state.NewerImage {
	return findings(snap, j, true)
}

func findings(snap *state.Snapshot, j *state.Job, withUnchecked bool) (all []state.NewerImage) {
	uses := Pinned(j)
	for _, u := range uses {
		row := cmp.Or(snap.ImageCheck(j.Namespace, u.Name), &state.ImageCheck{})
		moved, unchecked := slices.Contains(row.Older, u.Digest), withUnchecked && row.Error != ""
		if (!moved && !unchecked) || !u.followed(snap) {
			continue
		}

		n := state.NewerImage{Namespace: j.Namespace, JobID: j.ID, Image: u.Image, Digest: u.Digest, Error: row.Error}
		if moved {
			n.Newest, n.Since = row.Digest, snap.Date(row.Since)
		}
		if moved && u.automatic() {
			n.Tried = Tried(j, u.Name, row.Digest)
			if !n.Tried {
				n.UpdateAt, n.Refusal = laterBy(n.Since, longestAge(uses, u.Name)), row.Refusals[j.ID]
			}
		}
		if !slices.Contains(all, n) {
			all = append(all, n)
		}
	}
	return all
}

// CheckOf returns the row from which a finding was derived.
func CheckOf(snap *state.Snapshot, n state.NewerImage) *state.ImageCheck {
	ref, _ := state.ParseImage(n.Image) // Pinned has parsed it
	return snap.ImageCheck(n.Namespace, ref.Name)
}
