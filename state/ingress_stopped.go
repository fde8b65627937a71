package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// StoppedRoute is a route of a stopped job. The ingress answers its requests with a maintenance page.
type StoppedRoute struct {
	Namespace string
	JobID     string
	Route     Route // without middlewares and backends
	// StoppedAt is the Raft index at which a user stopped the job. It is 0 if all running routes take precedence, as
	// for tags, and for jobs that were stopped below level 7.
	StoppedAt uint64 `json:",omitempty"`
}

// recordStop notes in a job's claim that this entry has stopped the job.
func (t *tx) recordStop(namespace, id string) {
	j, claim := t.next.Job(namespace, id), t.next.ingressClaim(namespace, id)
	if t.next.Level() < feature.StoppedRoutes || j == nil || claim == nil || j.JobModifyIndex != t.index {
		return
	}

	row := *claim
	row.StoppedAt = t.index
	t.putClaim(&row)
}

// StoppedRoutes returns the HTTP routes of a stopped job for the hosts that it still holds, or nil for any other job.
func (s *Snapshot) StoppedRoutes(k JobKey) (out []StoppedRoute) {
	claim := s.ingressClaim(k.Namespace, k.ID)
	if claim == nil {
		return nil
	}
	j := s.servingJob(k.Namespace, k.ID)
	if j == nil || j.InService() || j.Purge || j.ParentID != "" {
		return nil
	}
	if mayBePruned := j.Stack != "" && claim.StoppedAt == 0; mayBePruned { // its site has been removed, not paused
		return nil
	}

	c := s.tagRules()
	c.budget = new(budget(maxServiceBudget))
	add := func(routes []serviceRoute, stoppedAt uint64) {
		for _, r := range routes {
			parsed, err := r.ParseRule()
			if err != nil || !r.IsHTTP() || r.unserved != "" || !slices.ContainsFunc(parsed.Hosts(), claim.has) {
				continue
			}

			route := Route{Rule: r.Rule, Priority: r.Priority, Entry: r.Entry, Certificate: r.Certificate,
				Domains: r.Domains}
			out = append(out, StoppedRoute{j.Namespace, j.ID, route, stoppedAt})
		}
	}

	j.eachService(func(g *TaskGroup, def *Service) {
		if def.Ingress != nil {
			var routes []serviceRoute
			for _, route := range def.Ingress.routes(0) {
				routes = append(routes, serviceRoute{Route: route})
			}
			add(placeBlocks(c.config, routes), claim.StoppedAt)
		}

		tagged, _ := c.routes(def.Name, j.interpolateTags(g, def, def.Tags))
		add(tagged, 0)
	})
	return out
}
