package routers

import (
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// On Docker, a guard protects the routers of every container. The ingress does not apply it, so a project records its
// guards, and the cluster accepts no router that would be served without them. They count only in their job's
// namespace, so that a tenant cannot block the applies of another.

// Keys of Service.Meta that list guards in the form of Guard.String, separated by spaces.
const (
	metaGuards           = "drover.guards"
	metaNotDefaultGuards = "drover.guards_by_name" // see Guard.NotDefault
)

// Meta returns the service metadata that records a project's guards.
func Meta(guards []Guard) map[string]string {
	meta := map[string]string{}
	for _, g := range guards {
		key := metaGuards
		if g.NotDefault {
			key = metaNotDefaultGuards
		}
		meta[key] = strings.TrimSpace(meta[key] + " " + g.String())
	}
	return meta
}

// Bypass is a router that would be served without a guard of another job.
type Bypass struct {
	Guard   Guard
	Guarded *state.Job // has the guard
	Routed  *state.Job // has the router
	Service string     // whose tags define it
}

// FindBypass returns a bypass that storing the jobs would add to a cluster, or nil.
func FindBypass(snap *state.Snapshot, jobs []*state.Job) *Bypass {
	matters := func(j *state.Job) bool { return len(guardsOf(j)) > 0 || hasRouters(j) }
	if !slices.ContainsFunc(jobs, matters) {
		return nil
	}

	all := slices.Clone(jobs)
	for j := range snap.Jobs() {
		if !slices.ContainsFunc(jobs, func(next *state.Job) bool { return isSameJob(j, next) }) {
			all = append(all, j)
		}
	}

	for i, guarded := range all {
		routed := all
		if i >= len(jobs) { // two jobs that do not change add nothing
			routed = jobs
		}
		for _, g := range guardsOf(guarded) {
			if b := findNewBypass(snap, guarded, g, routed); b != nil {
				return b
			}
		}
	}
	return nil
}

func findNewBypass(snap *state.Snapshot, guarded *state.Job, g Guard, jobs []*state.Job) *Bypass {
	isKnown := slices.Contains(guardsOf(snap.Job(guarded.Namespace, guarded.ID)), g)
	for _, j := range jobs {
		if j.Namespace != guarded.Namespace || j.ID == guarded.ID {
			continue
		}

		// A job that got around the check, as by a rollback, must remain possible to scale and to fix.
		var earlier []routerAt
		if isKnown {
			earlier = bypassing(snap.Job(j.Namespace, j.ID), g)
		}
		for _, r := range bypassing(j, g) {
			if !slices.Contains(earlier, r) {
				return &Bypass{Guard: g, Guarded: guarded, Routed: j, Service: r.service}
			}
		}
	}
	return nil
}

type routerAt struct{ service, prefix string }

// bypassing returns the routers of a job, which may be nil, that neither have a guard nor are closed for it.
func bypassing(j *state.Job, g Guard) (found []routerAt) {
	if j == nil || j.Stop {
		return nil
	}

	for s := range servicesOf(j) {
		for _, tags := range [][]string{s.Tags, s.CanaryTags} {
			for _, r := range In(tags) {
				if r.Bypasses(g) && !slices.Contains(tags, r.Prefix+g.String()) {
					found = append(found, routerAt{s.Name, r.Prefix})
				}
			}
		}
	}
	return found
}

// guardsOf returns the guards that a job, which may be nil, records. They outlast a stop, as the other routes do.
func guardsOf(j *state.Job) (all []Guard) {
	if j == nil || j.Purge || j.ParentID != "" || j.ScheduleOf != "" {
		return nil
	}

	for s := range servicesOf(j) {
		for _, key := range []string{metaGuards, metaNotDefaultGuards} {
			for text := range strings.FieldsSeq(s.Meta[key]) {
				g, ok := ClosedBy("traefik." + text)
				g.NotDefault = key == metaNotDefaultGuards
				if ok && !slices.Contains(all, g) {
					all = append(all, g)
				}
			}
		}
	}
	return all
}

func hasRouters(j *state.Job) bool {
	for s := range servicesOf(j) {
		if len(In(s.Tags))+len(In(s.CanaryTags)) > 0 {
			return true
		}
	}
	return false
}

func isSameJob(a, b *state.Job) bool { return a.Namespace == b.Namespace && a.ID == b.ID }

func servicesOf(j *state.Job) iter.Seq[state.Service] {
	return func(yield func(state.Service) bool) {
		for i := range j.TaskGroups {
			for _, s := range j.TaskGroups[i].AllServices() {
				if !yield(s) {
					return
				}
			}
		}
	}
}
