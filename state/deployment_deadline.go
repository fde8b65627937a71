package state

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// maxStopTime keeps sums of kill timeouts from overflowing.
const maxStopTime = 365 * 24 * time.Hour

// StopTime returns the longest time that its version of the job allows for stopping an allocation's tasks.
func (s *Snapshot) StopTime(a *Alloc) time.Duration {
	g := s.groupOf(a)
	if g == nil {
		return 0
	}

	total := g.ShutdownDelay
	for i := range g.Tasks {
		total = min(maxStopTime, total+g.Tasks[i].ShutdownDelay+min(maxStopTime, g.Tasks[i].KillTimeout))
	}
	return total
}

// ProgressDue returns the cluster time at which the progress deadline of a group passes, if it started at since. The
// time in which allocations stop within their grace periods does not count, because the group may need their slots,
// volumes or capacity. It does count once the group has an allocation that fails to become healthy.
func (s *Snapshot) ProgressDue(j *Job, g *TaskGroup, since int64) int64 {
	stops, triedAt := s.gracefulStops(j, since), s.firstTry(j, g.Name, since)
	slices.SortFunc(stops, func(a, b period) int { return cmp.Compare(a.from, b.from) })

	due, counted := since+int64(g.Update.ProgressDeadline), since
	for _, stop := range stops {
		if from, to := max(stop.from, counted), min(stop.to, triedAt); from < due && from < to {
			due, counted = due+to-from, to
		}
	}
	return due
}

// period is a range of cluster time.
type period struct{ from, to int64 }

// gracefulStops returns when the allocations of a job, and of those that it replaces, were stopping. A stop that is in
// progress is expected to take all its time. Allocations that were placed after since are left out, so that a
// deployment that keeps placing and stopping them ends.
func (s *Snapshot) gracefulStops(j *Job, since int64) (stops []period) {
	for _, id := range slices.Concat(j.Replaces, []string{j.ID}) {
		for a := range s.AllocsByJob(j.Namespace, id) {
			if !a.TerminalDesired() || a.CreateTime > since {
				continue
			}

			end := a.DesiredTime + int64(s.StopTime(a))
			if !s.Holds(a) {
				end = min(end, a.ClientModifyTime)
			}
			stops = append(stops, period{a.DesiredTime, end})
		}
	}
	return stops
}

// firstTry returns when the job's version got the first allocation of a group that is not healthy yet, or that has
// failed after since. It returns the end of time if there is none.
func (s *Snapshot) firstTry(j *Job, group string, since int64) int64 {
	first := int64(math.MaxInt64)
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		isStarting := s.Live(a) && a.Health != HealthHealthy
		hasFailed := a.ClientStatus == ClientFailed && a.ClientModifyTime > since
		if a.TaskGroup == group && a.JobVersion == j.Version && (isStarting || hasFailed) {
			first = min(first, a.CreateTime)
		}
	}
	return first
}
