package server

import (
	"cmp"
	"maps"
	"slices"

	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/backupleader"
	"github.com/drover-io/drover/health"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolleader"
)

// overview is like health.Input.Overview, but adds the problems that need the leader's memory or the date.
func (s *Server) overview(
	snap *state.Snapshot, cluster state.ClusterHealth, visible func(namespace string) bool, now int64,
) *state.Overview {
	cluster.Conditions = s.serverConditions()
	loads := s.currentLoads()
	keys := slices.SortedFunc(maps.Keys(loads), func(a, b autoscale.Key) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Job, b.Job), cmp.Compare(a.Group, b.Group))
	})
	var problems []state.Problem
	for _, k := range keys {
		if len(loads[k].Problems) > 0 && visible(k.Namespace) {
			problems = append(problems, autoscale.Problems(snap, k, loads[k])...)
		}
	}
	problems = append(problems, s.clockProblems()...)
	problems = append(problems, s.verticalProblems(visible)...)
	problems = append(problems, poolleader.NameConflicts(snap, s.orphans(snap), visible)...)
	problems = append(problems, backupleader.Problems(snap, visible, s.Date())...)

	out := healthInput(snap, now).Overview(cluster, visible, problems)
	out.Warnings = append(out.Warnings, s.orphanWarning(snap, visible)...)
	if t := s.term.Load(); t != nil {
		out.Warnings = append(out.Warnings, t.pools.LossWarnings(snap, visible)...)
		out.Warnings = append(out.Warnings, t.upgrades.RestoreWarnings(snap)...)
		out.Warnings = append(out.Warnings, t.images.Warnings(visible)...)
	}
	out.Warnings = append(out.Warnings, images.PruneWarnings(snap)...)
	out.Warnings = append(out.Warnings, backup.LostImageWarnings(snap)...)
	out.Warnings = append(out.Warnings, backupleader.Warnings(snap, visible, s.Date())...)
	out.Warnings = append(out.Warnings, s.versionWarnings(snap)...)
	return out
}

func healthInput(snap *state.Snapshot, now int64) health.Input {
	return health.Input{Snap: snap, Now: now, Scheduler: sched.NewInspector(snap, now)}
}
