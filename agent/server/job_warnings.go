package server

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/ingress/acme"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// jobWarnings returns the scheduler's warnings about a job, and those that depend on this server's ACME settings.
func (s *Server) jobWarnings(snap *state.Snapshot, job *state.Job) []string {
	cfg := s.agent.Config()
	return slices.Concat(sched.Warnings(snap, job), s.scalingWarner.Warnings(snap, job),
		acme.PlanOptions(cfg.Ingress).Warnings(snap, job),
		unpairedWarnings(snap, job, cmp.Or(snap.RegionName(), cfg.Region)))
}

// unpairedWarnings returns a warning for each region in a job's failover and export lists that is not a peer. own is
// the name of this region.
func unpairedWarnings(snap *state.Snapshot, job *state.Job, own string) (out []string) {
	var names []string
	for i := range job.TaskGroups {
		for _, s := range job.TaskGroups[i].AllServices() {
			names = append(append(names, s.Failover...), s.Export...)
		}
	}
	slices.Sort(names)

	for _, name := range slices.Compact(names) {
		if name != own && snap.Peer(name) == nil {
			out = append(out, fmt.Sprintf("failover and export have no effect for region %q, which is not paired "+
				"with region %q; check the name, or run `drover region pair`", name, own))
		}
	}
	return out
}
