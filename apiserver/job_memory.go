package apiserver

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/sizeof"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// jobMemory estimates the memory of a namespace's jobs. Counting reads all their versions, so the leader adds up what
// it admits, and counts again only when that sum reaches the share, or after a minute to include periodic runs.
type jobMemory struct {
	mu        sync.Mutex
	bytes     int
	term      uint64    // of the last count
	nextCount time.Time // keeps a client that retries from using more than a tenth of a core
}

// add reports whether a namespace has room for n more bytes, and counts them if so.
func (m *jobMemory) add(snap *state.Snapshot, namespace string, n, share int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	start := time.Now()
	outdated := m.term != snap.LeadTerm() || start.Sub(m.nextCount) > time.Minute
	if mayCount := !start.Before(m.nextCount); outdated || m.bytes+n > share && mayCount {
		m.bytes, m.term = snap.JobBytes(namespace), snap.LeadTerm()
		m.nextCount = start.Add(10 * time.Since(start))
	}

	if m.bytes+n > share {
		return false
	}
	m.bytes += n
	return true
}

// storedJobs returns the jobs of which a command may store a version.
func storedJobs(snap *state.Snapshot, cmd state.Command) []state.AppliedJob {
	switch cmd := cmd.(type) {
	case state.RegisterJob:
		return []state.AppliedJob{{Job: cmd.Job, Submission: cmd.Submission, Release: cmd.Release}}
	case state.ApplyJobs:
		return cmd.Jobs
	case state.RevertStack:
		return revertedJobs(snap, cmd)
	case state.StartExecJob:
		if v := snap.JobVersion(cmd.Namespace, cmd.JobID, cmd.Version); v != nil {
			return []state.AppliedJob{{Job: v}}
		}
	case state.DispatchJob:
		if parent := snap.Job(cmd.Namespace, cmd.JobID); parent != nil {
			run := *parent
			run.ID, run.Payload, run.Meta = cmd.RunID, cmd.Payload, cmd.Meta
			run.Priority = cmp.Or(cmd.Priority, parent.Priority)
			return []state.AppliedJob{{Job: &run}}
		}
	}
	return nil
}

// revertedJobs returns the earlier versions that a command stores again.
func revertedJobs(snap *state.Snapshot, cmd state.RevertStack) (jobs []state.AppliedJob) {
	stack := snap.Stack(cmd.Namespace, cmd.Name)
	if stack == nil || stack.Version(cmd.Version) == nil {
		return nil
	}

	for _, member := range stack.Version(cmd.Version).Jobs {
		current := snap.Job(cmd.Namespace, member.ID)
		unchanged := current != nil && !current.Stop && current.Version == member.Version
		if v := snap.JobVersion(cmd.Namespace, member.ID, member.Version); v != nil && !unchanged {
			jobs = append(jobs, state.AppliedJob{Job: v, Submission: snap.Submission(v.Namespace, v.ID, v.Version)})
		}
	}
	return jobs
}

// admitJobMemory refuses jobs beyond their namespace's share of a server's memory. No quota covers that, because a job
// needs no allocations.
func (c *call) admitJobMemory(snap *state.Snapshot, cmd state.Command) error {
	share := c.s.b.Limits.MaxJobMemory
	added, hasNewJob := map[string]int{}, map[string]bool{}
	for _, a := range storedJobs(snap, cmd) {
		if namespace := a.Job.Namespace; share > 0 && snap.HasShares(namespace) {
			added[namespace] += sizeof.Value(a)
			hasNewJob[namespace] = hasNewJob[namespace] || snap.Job(namespace, a.Job.ID) == nil
		}
	}

	for namespace, n := range added {
		allowed := share
		if !hasNewJob[namespace] { // a full namespace must still be able to deploy and scale
			allowed += share / 2
		}
		used, _ := c.s.jobMemory.LoadOrStore(namespace, new(jobMemory))
		if used.(*jobMemory).add(snap, namespace, n, allowed) {
			continue
		}

		err := fmt.Errorf("the jobs of namespace %s would exceed its share of %d MiB of a server's memory", namespace,
			share>>20)
		condition.Observe(c.r.Context(), state.ConditionRequestsLimited, namespace, err)
		purge := wording.Command("job stop --purge", namespace, "JOB")
		return api.NewError(api.CodeConflict, "delete jobs with `"+purge+"`, or give the servers more memory",
			"%s", err)
	}
	return nil
}
