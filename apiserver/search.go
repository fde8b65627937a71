package apiserver

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func searchHandlers() handlers {
	return handlers{
		"search.prefix": withBody(search),
		"search.fuzzy":  withBody(searchFuzzy),
	}
}

const (
	// maxMatches limits the matches per context.
	maxMatches = 20
	// minFuzzy is the minimum length of a fuzzy search text.
	minFuzzy = 2
	// maxSearch limits the length of the search text or prefix.
	maxSearch = 128
)

// searchContext is a kind of object that can be searched.
type searchContext struct {
	name       string
	capability api.Capability
	// nil if only fuzzy search is supported
	prefix func(c *call, snap *state.Snapshot, prefix string) iter.Seq[string]
	// nil if only prefix search is supported
	fuzzy func(c *call, snap *state.Snapshot) iter.Seq[api.FuzzyMatch]
}

func searchContexts() []searchContext {
	return []searchContext{
		{api.ContextAllocs, api.CapReadJob, prefixAllocs, fuzzyAllocs},
		{api.ContextCommands, api.CapReadJob, nil, fuzzyConfig("command")},
		{api.ContextGroups, api.CapReadJob, nil, fuzzyGroups},
		{api.ContextImages, api.CapReadJob, prefixImages, fuzzyConfig("image")},
		{api.ContextJobs, api.CapReadJob, prefixJobs, fuzzyJobs},
		{api.ContextNodePools, api.CapNodeRead, prefixPools, nil},
		{api.ContextNodes, api.CapNodeRead, prefixNodes, fuzzyNodes},
		{api.ContextTasks, api.CapReadJob, nil, fuzzyTasks},
		{api.ContextPlugins, api.CapVolumeRead, prefixPlugins, nil},
		{api.ContextVolumes, api.CapVolumeRead, prefixCSIVolumes, nil},
	}
}

// selectContexts returns the requested contexts that support the kind of search and that the caller may read.
func (c *call) selectContexts(name string, supports func(searchContext) bool) ([]searchContext, error) {
	var out []searchContext
	names := []string{api.ContextAll}
	for _, x := range searchContexts() {
		if !supports(x) {
			continue
		}
		names = append(names, x.name)
		if name == x.name && !c.grant.Somewhere(x.capability) {
			return nil, c.permissionDenied(x.capability, "")
		}
		inAll := (name == "" || name == api.ContextAll) && x.capability != api.CapVolumeRead
		if (inAll || name == x.name) && c.grant.Somewhere(x.capability) {
			out = append(out, x)
		}
	}
	if name != "" && !slices.Contains(names, name) {
		next := cmp.Or(listing.DidYouMean(wording.Nearest(name, names)),
			"valid contexts are "+strings.Join(names, ", "))
		return nil, api.NewError(api.CodeInvalid, next, "unknown search context %q", name)
	}
	return out, nil
}

func search(c *call, req *api.SearchRequest) (*api.SearchResponse, error) {
	if len(req.Prefix) > maxSearch {
		return nil, errSearchTooLong(len(req.Prefix))
	}
	contexts, err := c.selectContexts(req.Context, func(x searchContext) bool { return x.prefix != nil })
	if err != nil {
		return nil, err
	}
	snap := c.s.b.State.Snapshot()
	c.index = snap.Index()
	out := &api.SearchResponse{Matches: map[string][]string{}, Truncations: map[string]bool{}}
	for _, x := range contexts {
		found, truncated := []string{}, false
		for id := range x.prefix(c, snap, req.Prefix) {
			if len(found) == maxMatches {
				truncated = true
				break
			}
			found = append(found, id)
		}
		out.Matches[x.name], out.Truncations[x.name] = found, truncated
	}
	return out, nil
}

func errSearchTooLong(n int) *api.Error {
	return api.NewError(api.CodeInvalid, "shorten the search text",
		"the search text has %d bytes, the limit is %d", n, maxSearch)
}

// searchFuzzy returns the best matches, ranked by the position of the text and then by length.
func searchFuzzy(c *call, req *api.FuzzySearchRequest) (*api.FuzzySearchResponse, error) {
	switch {
	case len(req.Text) < minFuzzy:
		return nil, api.NewError(api.CodeInvalid, "use a longer search text",
			"the search text %q has fewer than %d characters", req.Text, minFuzzy)
	case len(req.Text) > maxSearch:
		return nil, errSearchTooLong(len(req.Text))
	}
	contexts, err := c.selectContexts(req.Context, func(x searchContext) bool { return x.fuzzy != nil })
	if err != nil {
		return nil, err
	}
	snap := c.s.b.State.Snapshot()
	c.index = snap.Index()
	out := &api.FuzzySearchResponse{Matches: map[string][]api.FuzzyMatch{}, Truncations: map[string]bool{}}
	text := strings.ToLower(req.Text)
	for _, x := range contexts {
		best := bestMatches{text: text}
		for m := range x.fuzzy(c, snap) {
			best.add(m)
		}
		out.Matches[x.name], out.Truncations[x.name] = best.list()
	}
	return out, nil
}

// bestMatches collects the top matches in constant memory, regardless of the size of the cluster.
type bestMatches struct {
	text      string
	found     []rankedMatch
	truncated bool
}

type rankedMatch struct {
	api.FuzzyMatch
	offset int
}

func (b *bestMatches) add(m api.FuzzyMatch) {
	at := strings.Index(strings.ToLower(m.ID), b.text)
	if at < 0 {
		return
	}
	b.found = append(b.found, rankedMatch{m, at})
	if len(b.found) >= 8*maxMatches {
		b.trim()
	}
}

func (b *bestMatches) trim() {
	slices.SortStableFunc(b.found, func(x, y rankedMatch) int {
		return cmp.Or(cmp.Compare(x.offset, y.offset), cmp.Compare(len(x.ID), len(y.ID)), cmp.Compare(x.ID, y.ID),
			slices.Compare(x.Scope, y.Scope))
	})
	if len(b.found) > maxMatches {
		b.found, b.truncated = b.found[:maxMatches], true
	}
}

func (b *bestMatches) list() ([]api.FuzzyMatch, bool) {
	b.trim()
	out := []api.FuzzyMatch{}
	for _, m := range b.found {
		out = append(out, m.FuzzyMatch)
	}
	return out, b.truncated
}

func mapped[T, U any](seq iter.Seq[T], f func(T) U) iter.Seq[U] {
	return func(yield func(U) bool) {
		for x := range seq {
			if !yield(f(x)) {
				return
			}
		}
	}
}

func prefixAllocs(c *call, snap *state.Snapshot, prefix string) iter.Seq[string] {
	return mapped(filtered(snap.AllocsByPrefix(prefix), c.inNamespace), func(a *state.Alloc) string { return a.ID })
}

func prefixJobs(c *call, snap *state.Snapshot, prefix string) iter.Seq[string] {
	return mapped(c.searchableJobs(snap, prefix), func(j *state.Job) string { return j.ID })
}

func prefixNodes(_ *call, snap *state.Snapshot, prefix string) iter.Seq[string] {
	return mapped(snap.PresentNodesByPrefix(prefix), func(n *state.Node) string { return n.ID })
}

func prefixPools(_ *call, snap *state.Snapshot, prefix string) iter.Seq[string] {
	names := mapped(snap.NodePools(), func(p *state.NodePool) string { return p.Name })
	return filtered(names, func(name string) bool { return strings.HasPrefix(name, prefix) })
}

func prefixImages(c *call, snap *state.Snapshot, prefix string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !c.grant.Allows(api.CapImageRead, "") {
			return
		}
		for img := range snap.Images() {
			for _, name := range append([]string{img.Digest}, img.Names...) {
				if strings.HasPrefix(name, prefix) && !yield(name) {
					return
				}
			}
		}
	}
}

func fuzzyAllocs(c *call, snap *state.Snapshot) iter.Seq[api.FuzzyMatch] {
	return mapped(filtered(snap.Allocs(), c.inNamespace), func(a *state.Alloc) api.FuzzyMatch {
		return api.FuzzyMatch{ID: a.Name, Scope: []string{a.Namespace, a.ID}}
	})
}

func fuzzyNodes(_ *call, snap *state.Snapshot) iter.Seq[api.FuzzyMatch] {
	return mapped(snap.PresentNodes(), func(n *state.Node) api.FuzzyMatch {
		return api.FuzzyMatch{ID: n.Name,
			Scope: []string{n.ID}}
	})
}

func fuzzyJobs(c *call, snap *state.Snapshot) iter.Seq[api.FuzzyMatch] {
	return mapped(c.searchableJobs(snap, ""), func(j *state.Job) api.FuzzyMatch {
		return api.FuzzyMatch{ID: j.ID, Scope: []string{j.Namespace}}
	})
}

func fuzzyGroups(c *call, snap *state.Snapshot) iter.Seq[api.FuzzyMatch] {
	return func(yield func(api.FuzzyMatch) bool) {
		for j := range c.searchableJobs(snap, "") {
			for i := range j.TaskGroups {
				if !yield(api.FuzzyMatch{ID: j.TaskGroups[i].Name, Scope: []string{j.Namespace, j.ID}}) {
					return
				}
			}
		}
	}
}

// searchableJobs yields the jobs that the caller may find in a search.
func (c *call) searchableJobs(snap *state.Snapshot, prefix string) iter.Seq[*state.Job] {
	return filtered(snap.JobsByPrefix(c.opts.namespace, prefix),
		func(j *state.Job) bool { return c.grant.Allows(api.CapReadJob, j.Namespace) })
}

// eachTask yields every task with its scope.
func eachTask(c *call, snap *state.Snapshot) iter.Seq2[*state.Task, []string] {
	return func(yield func(*state.Task, []string) bool) {
		for j := range c.searchableJobs(snap, "") {
			for i := range j.TaskGroups {
				g := &j.TaskGroups[i]
				for k := range g.Tasks {
					if !yield(&g.Tasks[k], []string{j.Namespace, j.ID, g.Name}) {
						return
					}
				}
			}
		}
	}
}

func fuzzyTasks(c *call, snap *state.Snapshot) iter.Seq[api.FuzzyMatch] {
	return func(yield func(api.FuzzyMatch) bool) {
		for t, scope := range eachTask(c, snap) {
			if !yield(api.FuzzyMatch{ID: t.Name, Scope: scope}) {
				return
			}
		}
	}
}

// fuzzyConfig returns a search over one key of the tasks' driver configuration.
func fuzzyConfig(key string) func(c *call, snap *state.Snapshot) iter.Seq[api.FuzzyMatch] {
	return func(c *call, snap *state.Snapshot) iter.Seq[api.FuzzyMatch] {
		return func(yield func(api.FuzzyMatch) bool) {
			r := c.reader(snap)
			for t, scope := range eachTask(c, snap) {
				value, set := t.Config[key]
				set = set && (key == "image" || !r.Hides(snap.Job(scope[0], scope[1])))
				if set && !yield(api.FuzzyMatch{ID: fmt.Sprint(value), Scope: append(scope, t.Name)}) {
					return
				}
			}
		}
	}
}
