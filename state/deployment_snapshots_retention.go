package state

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// Retention of the snapshots of updates, from level 8 on.
const (
	// UpdateSnapshotAge is the age at which they expire.
	UpdateSnapshotAge = 7 * 24 * time.Hour
	// MaxRestorePoints limits the restore points of a job, and the stack versions that are retained for them.
	MaxRestorePoints = 32
)

// RestorePoint is a version of a job whose data is in snapshots that have not expired.
type RestorePoint struct {
	Version   uint64
	Snapshots []UpdateSnapshot // which the next version has used

	changesImage bool // the next version has other images, which makes a migration likely
}

// RestorePoints returns the restore points of a job at a date, the most valuable first.
func (s *Snapshot) RestorePoints(j *Job, date int64) []RestorePoint {
	if s.meta.Level < feature.DefaultSnapshots {
		return nil
	}

	isUsed := func(u UpdateSnapshot) bool { return u.Used }
	isUnusable := func(u UpdateSnapshot) bool {
		return !u.Used || !u.Taken() || time.Duration(date-u.Time) > UpdateSnapshotAge
	}

	var points []RestorePoint
	var later []UpdateSnapshot
	next := j
	for d := range s.Deployments(j) {
		later = slices.Concat(d.Rollout.LaterSnapshots, later)
		if own := d.Rollout.Snapshots; len(own) > 0 && !slices.ContainsFunc(own, isUsed) {
			continue // it has never run, so the data is that of an earlier version
		}

		if usable := slices.DeleteFunc(firstSnapshots(later), isUnusable); len(usable) > 0 {
			changesImage := !slices.Equal(imagesOf(d.Job), imagesOf(next))
			points = append(points, RestorePoint{d.Job.Version, usable, changesImage})
		}
		later, next = d.Rollout.Snapshots, d.Job
	}

	points = byValue(points)
	return points[:min(len(points), MaxRestorePoints)]
}

func imagesOf(j *Job) (images []string) {
	for _, g := range j.TaskGroups {
		for i := range g.Tasks {
			image, _ := g.Tasks[i].TaskImage()
			images = append(images, image)
		}
	}
	return sortedSet(images)
}

// byValue reorders restore points that are given newest first. The last is one that only precedes changed settings, if
// there is any, and the closest to an older one. So a series of changes displaces its own members, and never the first.
func byValue(points []RestorePoint) []RestorePoint {
	for n := len(points); n > 1; n-- {
		gap := func(i int) int64 {
			if i == n-1 {
				return math.MaxInt64
			}
			return points[i].Snapshots[0].Time - points[i+1].Snapshots[0].Time
		}

		least := 0
		for i := 1; i < n; i++ {
			isLess := gap(i) < gap(least)
			if points[i].changesImage != points[least].changesImage {
				isLess = points[least].changesImage
			}
			if isLess {
				least = i
			}
		}

		dropped := points[least]
		copy(points[least:n], points[least+1:n])
		points[n-1] = dropped
	}
	return points
}

// restorableVersions returns the versions of a job's restore points, the most valuable first. They are not pruned.
func (t *tx) restorableVersions(j *Job) (versions []uint64) {
	for _, p := range t.next.RestorePoints(j, t.next.Date(t.now)) {
		versions = append(versions, p.Version)
	}
	return versions
}

// trimStack returns the versions of a stack that are retained, and the others. Beyond the newest ones, it retains the
// last that precedes each restore point of its jobs.
func (t *tx) trimStack(k *Stack) (kept, dropped []StackVersion) {
	if len(k.Versions) <= maxStackVersions {
		return k.Versions, nil
	}

	type wanted struct{ position, rank int }
	var all []wanted
	for j := range t.next.JobsOfStack(k.Namespace, k.Name) {
		for rank, version := range t.restorableVersions(j) {
			precedes := func(member StackJob) bool { return member.ID == j.ID && member.Version <= version }
			i := slices.IndexFunc(k.Versions, func(v StackVersion) bool {
				return slices.ContainsFunc(v.Jobs, precedes)
			})
			if i >= maxStackVersions {
				all = append(all, wanted{i, rank})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b wanted) int { return cmp.Compare(a.rank, b.rank) })

	extra := map[int]bool{}
	for _, w := range all {
		if len(extra) < MaxRestorePoints {
			extra[w.position] = true
		}
	}
	for _, i := range t.protectedVersions(k) {
		extra[i] = true
	}
	for i, v := range k.Versions {
		if i < maxStackVersions || extra[i] {
			kept = append(kept, v)
		} else {
			dropped = append(dropped, v)
		}
	}
	return kept, dropped
}
