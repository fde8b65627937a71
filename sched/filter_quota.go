package sched

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// quotaFilter keeps allocations off all nodes on which they would exceed their quota.
type quotaFilter struct{}

func (quotaFilter) rejects(a *ask, n *site) []reason {
	if n.presence == nil {
		return nil
	}
	if short, found := n.presence.quota.shortage(a, n.node, n.replaces); found {
		return []reason{short}
	}
	return nil
}

// quotaShortage is a limit of a quota that an allocation would exceed.
type quotaShortage struct {
	quota    string
	line     state.QuotaLine
	needs    int
	reserved int // for replacements in other groups
}

func (quotaShortage) filter() string { return filterQuota }

func (s quotaShortage) text(*ask) string {
	l := s.line
	if l.Resource == "allocations" {
		return fmt.Sprintf("quota %q is exhausted: the limit of allocations is %s", s.quota, l.Format(l.Limit))
	}
	return fmt.Sprintf("quota %q is exhausted: another %s of %s would exceed the limit of %s", s.quota,
		l.Format(s.needs), l.Resource, l.Format(l.Limit))
}

func (s quotaShortage) here(*ask, *site) string {
	text := fmt.Sprintf("quota %q: %s", s.quota, s.line.Shortage(s.needs))
	if s.reserved > 0 {
		text += fmt.Sprintf(", %s reserved for the replacement of stopped allocations", s.line.Format(s.reserved))
	}
	return text
}

func (s quotaShortage) remedy(_ *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("use less, or have an operator raise %s in quota %q to %s for one more allocation; "+
		"see `drover quota status %s`",
		s.line.Resource, s.quota, s.line.Format(s.line.Used+s.reserved+s.needs), s.quota), len(nodes)
}

// quotaWarnings says how a quota keeps a job from running or from being updated as it asks. It assumes that the other
// jobs stay as they are.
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
	amounts := make([]state.QuotaAmount, len(job.TaskGroups))
	for i := range job.TaskGroups {
		amounts[i] = q.amount(&ask{group: &job.TaskGroups[i]}, node)
		u.Add(amounts[i], job.TaskGroups[i].Count)
	}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		surge, promised := g.Surge()
		if g.Count > 0 && u.Exceeded(amounts[i]) >= 0 {
			out = append(out, noSpareQuota(g, q.quota, promised && surge > 0)...)
		}
	}
	return out
}

// noSpareQuota warns of what a deployment does to a group whose quota has no room for a further allocation.
func noSpareQuota(g *state.TaskGroup, q *state.Quota, surges bool) []string {
	full := fmt.Sprintf("group %q: quota %q leaves no room for a further allocation, so ", g.Name, q.Name)
	switch canaries := g.Update.Canary; {
	case canaries >= g.Count:
		return []string{full + "its canaries cannot start; lower canary below the count, or raise the quota"}
	case canaries > 0:
		return []string{full + "each canary starts only after an old allocation has stopped"}
	case surges:
		return []string{full + "max_surge has no effect: old allocations stop before new ones start"}
	}
	return nil
}
