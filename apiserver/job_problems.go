package apiserver

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/health/affected"
	"github.com/drover-io/drover/state"
)

const (
	// maxJobProblems limits the problems in a response, and the warnings.
	maxJobProblems = 50
	// maxCachedNamespaces limits the namespaces whose problems are cached.
	maxCachedNamespaces = 64
)

// namespaceProblems holds the problems that a reader of one namespace may see. All its jobs and readers share them.
type namespaceProblems struct {
	index uint64
	jobs  *affected.Index
	hosts []affected.SecureHost
}

func readJobProblems(c *call, snap *state.Snapshot) (*api.JobProblems, error) {
	j, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	minIndex := snap.Index()
	if c.opts.stale {
		minIndex = j.JobModifyIndex
	}

	found, ref := c.s.problemsIn(j.Namespace, minIndex), state.JobRef{Namespace: j.Namespace, ID: j.ID}
	problems, warnings := found.jobs.Of(ref)
	shown := c.grant.visibleOverview(&state.Overview{
		Problems: problems[:min(len(problems), maxJobProblems)],
		Warnings: warnings[:min(len(warnings), maxJobProblems)],
	})
	return &api.JobProblems{
		Problems: append([]state.Problem{}, shown.Problems...), Warnings: shown.Warnings,
		More:        len(problems) - len(shown.Problems),
		Uncertified: found.hostsOf(j.ID, false), Certified: found.hostsOf(j.ID, true),
		ForeignPorts: foreignPorts(snap, j),
	}, nil
}

// hostsOf returns the hosts of a job that have a certificate, or those that lack one.
func (p namespaceProblems) hostsOf(job string, certified bool) (names []string) {
	isJob := func(j *state.Job) bool { return j.ID == job }
	for _, h := range p.hosts {
		if h.Certified == certified && slices.ContainsFunc(h.Jobs, isJob) {
			names = append(names, h.Name)
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// problemsIn returns the problems of a namespace as of minIndex or later.
func (s *Server) problemsIn(namespace string, minIndex uint64) namespaceProblems {
	visible := func(name string) bool { return name == namespace }
	found, _ := s.cache.problems.Get(namespace, overload.CachePolicy[namespaceProblems]{ // Build cannot fail
		Build: func() (namespaceProblems, error) {
			o, jobs := s.indexedOverview(visible)
			hosts := affected.SecureHosts(s.b.State.Snapshot(), visible, o.Now)
			return namespaceProblems{index: o.Index, jobs: jobs, hosts: hosts}, nil
		},
		Valid:    func(p namespaceProblems, expired bool) bool { return !expired && p.index >= minIndex },
		Lifetime: overviewLifetime,
		Coalesce: true,
	})
	return found
}
