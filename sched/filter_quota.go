package sched

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// quotaFilter rejects nodes on which an allocation would exceed its quota.
type quotaFilter struct{}

func (quotaFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	if n.layout == nil {
		return nil
	}
	if short, found := n.layout.quota.shortage(spec, n.slot-1, n.node, n.replaces); found {
		return []reason{short}
	}
	return nil
}

// quotaShortage describes a quota limit that an allocation would exceed.
type quotaShortage struct {
	quota    string
	line     state.QuotaLine
	needs    int
	reserved int // for replacements in other groups
}

func (quotaShortage) filter() string { return filterQuota }

func (s quotaShortage) text(*groupSpec) string {
	l := s.line
	if l.Resource == "allocations" {
		return fmt.Sprintf("quota %q is exhausted: the allocation limit is %s", s.quota, l.Format(l.Limit))
	}
	return fmt.Sprintf("quota %q is exhausted: another %s of %s would exceed the limit of %s", s.quota,
		l.Format(s.needs), l.Resource, l.Format(l.Limit))
}

func (s quotaShortage) textOn(*groupSpec, *candidateNode) string {
	text := fmt.Sprintf("quota %q: %s", s.quota, s.line.Shortage(s.needs))
	if s.reserved > 0 {
		text += fmt.Sprintf(", %s reserved to replace stopped allocations", s.line.Format(s.reserved))
	}
	return text
}

func (s quotaShortage) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("reduce usage, or have an operator raise %s in quota %q to %s to fit one more allocation; see "+
		"`drover quota status %s`",
		s.line.Resource, s.quota, s.line.Format(s.line.Used+s.reserved+s.needs), s.quota), len(nodes)
}

// quotaWarnings describes how a quota would keep a job from running or updating as specified. It assumes that other
// jobs do not change.
func quotaWarnings(snap *state.Snapshot, job *state.Job) (out []string) {
	q := (&pass{snap: snap}).quotaOf(job)
	if q == nil || state.RunsToEnd(job.Type) || state.OnEveryNode(job.Type) {
		return nil
	}
	u := q.usage()
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		if snap.Holds(a) {
			u.Add(u.AmountOf(&a.Resources), -1)
		}
	}
	var node *state.Node
	for node = range snap.Nodes() {
		break
	}
	job = withScaledCounts(snap, job)
	amounts := make([]state.QuotaAmount, len(job.TaskGroups))
	for i := range job.TaskGroups {
		amounts[i] = q.amount(&groupSpec{group: job.ScaledGroup(&job.TaskGroups[i])}, node)
		u.Add(amounts[i], job.TaskGroups[i].Count)
	}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		surge, strictSurge := g.Surge()
		if g.Count > 0 && u.Exceeded(amounts[i]) >= 0 {
			out = append(out, noSpareQuota(g, q.quota, strictSurge && surge > 0)...)
		}
	}
	return out
}

// withScaledCounts returns a job with the counts and amounts that it will have once it is registered.
func withScaledCounts(snap *state.Snapshot, job *state.Job) *state.Job {
	if old := snap.Job(job.Namespace, job.ID); old == nil || old.Scaled == nil {
		return job
	}

	next, result := snap.With(snap.Index()+1, snap.LeadTerm(), state.RegisterJob{Job: job})
	if _, rejected := result.(error); rejected {
		return job
	}
	return next.Job(job.Namespace, job.ID)
}

// noSpareQuota returns warnings about deploying a group whose quota does not allow an additional allocation.
func noSpareQuota(g *state.TaskGroup, q *state.Quota, surges bool) []string {
	full := fmt.Sprintf("group %q: quota %q does not allow an additional allocation, so ", g.Name, q.Name)
	switch canaries := g.Update.Canary; {
	case canaries >= g.Count:
		return []string{full + "its canaries cannot start; set canary below count, or raise the quota"}
	case canaries > 0:
		return []string{full + "each canary starts only after an old allocation has stopped"}
	case surges:
		return []string{full + "max_surge has no effect: old allocations stop before new ones start"}
	}
	return nil
}
