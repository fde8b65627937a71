package affected

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/drover-io/drover/state"
)

// maxNamed limits Problem.Jobs.
const maxNamed = 20

type jobSet map[state.JobRef]bool

// Index holds all jobs of each problem and warning of one overview.
type Index struct {
	overview *state.Overview
	jobs     map[*state.Problem]jobSet
}

// Annotate sets the title and the jobs of every problem and warning. It names only the jobs of visible namespaces. A
// cause also has the jobs of its consequences.
func Annotate(snap *state.Snapshot, o *state.Overview, visible func(namespace string) bool) *Index {
	f := &finder{snap: snap, visible: visible, date: o.Now}
	f.volumeUsers, f.routes = sync.OnceValue(f.findVolumeUsers), sync.OnceValue(f.findRoutes)
	x := &Index{overview: o, jobs: map[*state.Problem]jobSet{}}

	problems, byID := pointers(o.Problems, o.Omitted), map[string]jobSet{}
	for _, p := range problems {
		x.jobs[p] = f.setOf(slices.Concat(f.usersOf(p.Subject), f.exposedTo(p)))
		byID[p.ID] = x.jobs[p]
	}
	for _, p := range problems {
		if cause := byID[p.Cause]; p.Cause != "" && cause != nil {
			maps.Copy(cause, x.jobs[p])
		}
	}
	for _, p := range pointers(o.Warnings) {
		x.jobs[p] = f.setOf(f.usersOf(p.Subject))
	}

	for p, jobs := range x.jobs {
		all := slices.SortedFunc(maps.Keys(jobs), func(a, b state.JobRef) int {
			return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.ID, b.ID))
		})
		p.Title, p.Jobs = Title(p), slices.Clone(all[:min(len(all), maxNamed)])
		p.MoreJobs = len(all) - len(p.Jobs)
	}
	return x
}

// Of returns the problems and warnings of a job, including those that the overview omits or that do not list the job.
// Each cause is followed by its consequences.
func (x *Index) Of(job state.JobRef) (problems, warnings []state.Problem) {
	byCause := map[string][]state.Problem{}
	for _, p := range pointers(x.overview.Problems, x.overview.Omitted) {
		if x.jobs[p][job] {
			byCause[p.Cause] = append(byCause[p.Cause], *p)
		}
	}
	for _, p := range byCause[""] {
		problems = append(append(problems, p), byCause[p.ID]...)
	}

	for _, p := range pointers(x.overview.Warnings) {
		if x.jobs[p][job] {
			warnings = append(warnings, *p)
		}
	}
	return problems, warnings
}

func pointers(lists ...[]state.Problem) (all []*state.Problem) {
	for _, list := range lists {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}
