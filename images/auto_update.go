package images

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/volumes/imagevolume"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// UpdateActor identifies automatic updates in job versions and in the audit log.
const UpdateActor = "image-update"

const (
	// maxTurn is how long an update delays those of other jobs. It may be paused, or wait for a promotion.
	maxTurn = time.Hour
	// warnAfter is how long the checks of a tag fail before that is reported.
	warnAfter = 48 * time.Hour
)

// Tried reports whether a job has had a digest for a tag, which is a state.ImageRef.Name.
func Tried(j *state.Job, tag, digest string) bool {
	return slices.Contains(j.TriedImages, tag+"@"+digest)
}

// longestAge returns the image_age that applies to a tag. Its groups are updated together.
func longestAge(uses []Use, tag string) (age time.Duration) {
	for _, u := range uses {
		if u.Name == tag {
			age = max(age, u.Group.Update.ImageAge)
		}
	}
	return age
}

// laterBy adds a duration to a date, without overflowing.
func laterBy(date int64, d time.Duration) int64 { return date + min(int64(d), math.MaxInt64-date) }

// DueUpdates returns the newer images to which a job may be updated automatically at a date.
func DueUpdates(snap *state.Snapshot, j *state.Job, date int64) []state.NewerImage {
	due := slices.DeleteFunc(Newer(snap, j), func(n state.NewerImage) bool {
		return n.UpdateAt == 0 || n.UpdateAt > date || n.Error != ""
	})
	if len(due) == 0 {
		return nil
	}

	source := snap.StackSource(j.Namespace, j.Stack)
	paused := source != nil && source.Paused != ""
	if paused || !healthy(snap, j) || dataOnIneligibleNode(snap, j) {
		return nil
	}

	return slices.DeleteFunc(due, func(n state.NewerImage) bool {
		tag := CheckOf(snap, n).Tag
		return stoppedGroup(j, tag) != nil || unrestorable(snap, j, tag) != ""
	})
}

// healthy reports whether a job has a finished deployment that works, to which a failed update can return.
func healthy(snap *state.Snapshot, j *state.Job) bool {
	r := j.Rollout
	if r == nil || !r.Ended() || r.Failed() || snap.StableVersion(j, "") == nil {
		return false
	}

	c := status.OfJob(snap, j)
	settled := c.Code == state.JobIsServing || c.Code == state.JobIsSleeping || c.Code == state.JobIsRolledBack
	return settled && c.Ready >= c.Wanted
}

// stoppedGroup returns a group with a count of 0 for which the update of a tag waits, or nil. A deployment would
// succeed without trying the image there, and so leave no version to return to. A group that is declared with 0, such
// as a tool, may never start, so it holds back only its own image, and only if it has data.
func stoppedGroup(j *state.Job, tag string) *state.TaskGroup {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if g.Count > 0 || g.Schedule != nil || g.Scaling.ScalesToZero() {
			continue
		}

		events := j.Scaled[g.Name].Events
		stoppedByUser := len(events) > 0 && events[0].By == state.ScaledByUser
		hasTag := slices.ContainsFunc(Pinned(j), func(u Use) bool { return u.Group == g && u.Name == tag })
		if stoppedByUser || (hasTag && g.KeepsData()) {
			return g
		}
	}
	return nil
}

// dataOnIneligibleNode reports whether a group with data runs on a node that accepts no replacement. The update would
// fail, and its digest would count as tried.
func dataOnIneligibleNode(snap *state.Snapshot, j *state.Job) bool {
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		g, n := j.Group(a.TaskGroup), snap.Node(a.NodeID)
		if a.IsToRun() && g != nil && g.KeepsData() && n != nil && !n.TakesWork() {
			return true
		}
	}
	return false
}

// inProgress reports whether an automatic update of a job is being deployed or rolled back.
func inProgress(snap *state.Snapshot, j *state.Job, date int64) bool {
	deploying := !j.Stop && j.Rollout != nil && !j.Rollout.Ended()
	recent := time.Duration(date-snap.Date(j.SubmitTime)) < maxTurn
	return deploying && recent && (j.SubmittedBy == UpdateActor || j.AutoReverted())
}

// unrestorable returns why a rollback could not restore the data of the groups that have a tag, or "". Validation has
// refused the causes that the job alone shows.
func unrestorable(snap *state.Snapshot, j *state.Job, tag string) string {
	for _, u := range Pinned(j) {
		if u.Name != tag {
			continue
		}

		if volume, other := snaprestore.SharedVolume(snap, j, u.Group); other != nil {
			writer := "a job of another namespace"
			if other.Namespace == j.Namespace {
				writer = fmt.Sprintf("job %q", other.ID)
			}
			return fmt.Sprintf("A rollback cannot restore volume %q, because %s also writes to it. Make the volume "+
				"read_only there, or purge that job.", volume, writer)
		}

		if volume := snaprestore.Unsaved(snap, j, u.Group); volume != "" {
			return fmt.Sprintf("A rollback cannot restore volume %q, because updates take no snapshot of it. Use a "+
				"pool volume, and leave its update snapshots on.", volume)
		}

		for a := range snap.AllocsByJob(j.Namespace, j.ID) {
			if a.TaskGroup == u.Group.Name && a.IsToRun() && imagevolume.Kept(a) {
				return fmt.Sprintf("A group with image %s keeps data in a VOLUME of an image, which a rollback cannot "+
					"restore. Mount a pool volume at that path.", u.Image)
			}
		}
	}
	return ""
}

// UpdateObstacle returns why a job with automatic updates will get none until a user acts, or "".
func UpdateObstacle(snap *state.Snapshot, j *state.Job, date int64) string {
	if j.Stop || snap.Passive() || !snap.SchedulerConfig().ChecksImages() {
		return ""
	}

	uses := slices.DeleteFunc(Followed(snap, j), func(u Use) bool { return !u.automatic() })
	if len(uses) == 0 {
		return "Its images are imported, not pinned, or named with a digest, so no tag is checked. Deploy it with " +
			"the tag of a registry, or remove newer_images."
	}

	for _, u := range uses {
		if why := unrestorable(snap, j, u.Name); why != "" {
			return why
		}

		row := snap.ImageCheck(j.Namespace, u.Name)
		if row != nil && row.Error != "" && time.Duration(date-snap.Date(row.FailingSince)) >= warnAfter {
			return wording.Sentence(fmt.Sprintf("image %s could not be checked for two days: %s", u.Image, row.Error))
		}
	}

	for _, n := range Newer(snap, j) {
		if n.Refusal != "" {
			return wording.Sentence(fmt.Sprintf("the newer build of image %s was refused: %s", n.Image, n.Refusal))
		}
		if g := stoppedGroup(j, CheckOf(snap, n).Tag); g != nil && n.UpdateAt != 0 && n.UpdateAt <= date {
			return fmt.Sprintf("Image %s has a newer build, but group %q has a count of 0. Start the group, or remove "+
				"it.", n.Image, g.Name)
		}
	}
	return ""
}
