package apiserver

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/apply/applications"
	"github.com/drover-io/drover/state"
)

const (
	// maxApplicationRoutes limits the routes of an application.
	maxApplicationRoutes = 32
	// maxApplicationSearch is the length of the longest host name.
	maxApplicationSearch = 253
)

func applicationHandlers() handlers {
	return handlers{
		"application.list": read(listApplications, watchStacks),
		"application.read": read(readApplication, watchStacks),
	}
}

func (c *call) applicationReader(snap *state.Snapshot) *applications.Reader {
	now := c.clusterNow(snap)
	return &applications.Reader{
		Snap: snap, Now: now, Standing: c.s.b.Decider.Standings(snap, now), Counts: Summarize,
		NextRuns: func(j *state.Job) []int64 { return nextRuns(j, c.s.date()) },
	}
}

// listApplications summarizes all applications, in order to sort them, and completes only those on the page.
func listApplications(c *call, snap *state.Snapshot) ([]appview.ApplicationListItem, error) {
	search := strings.ToLower(strings.TrimSpace(c.query.Get("search")))
	if len(search) > maxApplicationSearch {
		return nil, api.NewError(api.CodeInvalid, "search for a part of it", "search has %d bytes, the limit is %d",
			len(search), maxApplicationSearch)
	}

	apps := slices.DeleteFunc(applications.All(snap, c.opts.namespace), func(a *applications.Application) bool {
		return !c.canSee(a.Namespace) || !strings.HasPrefix(a.Name, c.opts.prefix)
	})
	if search != "" {
		apps = c.searchApplications(snap, apps, search)
	}

	reader := c.applicationReader(snap)
	for _, a := range apps {
		reader.Summarize(a)
	}

	c.opts.sort = cmp.Or(c.opts.sort, "State,Name")
	entries, err := page(c, slices.Values(apps), (*applications.Application).Key,
		func(a *applications.Application) applications.Application { return *a })
	if err != nil {
		return nil, err
	}

	shown := make([]*applications.Application, len(entries))
	for i := range entries {
		shown[i] = &entries[i]
	}
	return c.applicationItems(reader, shown), nil
}

// searchApplications returns the applications that contain a text, which is in lower case.
func (c *call) searchApplications(
	snap *state.Snapshot, apps []*applications.Application, text string,
) []*applications.Application {
	contains := func(s string) bool { return strings.Contains(strings.ToLower(s), text) }
	hasImage := func(j *state.Job) bool {
		return slices.ContainsFunc(imagesOf(j), func(image string) bool {
			tag, _, _ := strings.Cut(image, "@") // most digests contain a short text such as "db"
			return contains(tag)
		})
	}
	hasHost := func(r state.IngressRoute) bool {
		if !contains(r.Route.Rule) {
			return false
		}
		rule, err := r.Route.ParseRule()
		return err == nil && slices.ContainsFunc(rule.Hosts(), contains)
	}

	routes := c.routesOfApplications(snap, apps)
	return slices.DeleteFunc(apps, func(a *applications.Application) bool {
		named := contains(a.Name) || contains(a.Namespace) || slices.ContainsFunc(a.Jobs, contains)
		if named || !c.grant.Allows(api.CapReadJob, a.Namespace) {
			return !named
		}
		return !slices.ContainsFunc(routes[a], hasHost) && !slices.ContainsFunc(a.JobRows(), hasImage)
	})
}

// routesOfApplications returns the routes of the applications whose jobs the caller may read.
func (c *call) routesOfApplications(
	snap *state.Snapshot, apps []*applications.Application,
) map[*applications.Application][]state.IngressRoute {
	owners := map[state.JobKey]*applications.Application{}
	var keys []state.JobKey
	for _, a := range apps {
		if !c.grant.Allows(api.CapReadJob, a.Namespace) {
			continue
		}
		for _, id := range a.Jobs {
			key := state.JobKey{Namespace: a.Namespace, ID: id}
			owners[key], keys = a, append(keys, key)
		}
	}

	byJob := c.jobRoutes(snap, func(key state.JobKey) bool { return owners[key] != nil })
	routes := map[*applications.Application][]state.IngressRoute{}
	for _, key := range keys {
		routes[owners[key]] = append(routes[owners[key]], byJob[key]...)
	}
	return routes
}

func (c *call) applicationItems(
	r *applications.Reader, apps []*applications.Application,
) []appview.ApplicationListItem {
	routes := c.routesOfApplications(r.Snap, apps)
	items := make([]appview.ApplicationListItem, len(apps))
	for i, a := range apps {
		items[i] = r.Item(a, c.grant.Allows(api.CapReadJob, a.Namespace))
		items[i].Routes = routes[a][:min(len(routes[a]), maxApplicationRoutes)]
		if src := a.Source(); src != nil {
			_, items[i].SourceStatus = c.sourceStatus(r.Snap, src)
		}
	}
	return items
}

func readApplication(c *call, snap *state.Snapshot) (*appview.ApplicationView, error) {
	a := applications.Find(snap, c.opts.namespace, c.id())
	if a == nil {
		return nil, api.NewError(api.CodeNotFound, "list them with GET /v1/applications",
			"application %.200s not found in namespace %.200s", c.id(), c.opts.namespace)
	}

	reader := c.applicationReader(snap)
	reader.Summarize(a)
	return reader.View(a, c.applicationItems(reader, []*applications.Application{a})[0]), nil
}
