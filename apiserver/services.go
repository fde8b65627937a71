package apiserver

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

func serviceHandlers() handlers {
	return handlers{
		"service.list":   read(listServices, watchJobs),
		"service.read":   read(readService, watchService),
		"alloc.services": read(allocServices, watchAlloc),
		"service.access": read(readServiceAccess, nil),
		"name.read":      read(readName, nil),

		"node-protocol.catalog":       withPeerBody(protoCatalog),
		"node-protocol.catalog.token": withPeerBody(protoCatalogToken),
	}
}

func serviceKeyOf(s *state.ServiceName) string { return s.Namespace + "\x00" + s.Name }

func registrationKeyOf(r *state.ServiceRegistration) string { return r.ID }

func listServices(c *call, snap *state.Snapshot) ([]api.ServicesOfNamespace, error) {
	rows := filtered(snap.ServiceNames(c.opts.namespace, c.opts.prefix),
		func(s *state.ServiceName) bool { return snap.Offered(s) && c.canSee(s.Namespace) })
	items, err := page(c, rows, serviceKeyOf, func(s *state.ServiceName) api.ServiceListItem {
		return serviceItem(snap, s)
	})
	out := []api.ServicesOfNamespace{}
	for _, item := range items {
		if len(out) == 0 || out[len(out)-1].Namespace != item.Namespace {
			out = append(out, api.ServicesOfNamespace{Namespace: item.Namespace})
		}
		last := &out[len(out)-1]
		last.Services = append(last.Services, item)
	}
	return out, err
}

func serviceItem(snap *state.Snapshot, s *state.ServiceName) api.ServiceListItem {
	item := api.ServiceListItem{
		Namespace: s.Namespace, ServiceName: s.Name, Tags: []string{}, Ports: []int{}, Jobs: s.Jobs,
	}
	if pods := snap.PodRange(); s.Number != 0 && pods.IsValid() {
		item.Address = state.ServiceAddr(pods, s.Number).String()
	}

	allocs, unready := map[string]bool{}, map[string]bool{} // an allocation has an offer for each block
	stranded := map[string]bool{}
	for _, o := range snap.Offers(s.Namespace, s.Name) {
		allocs[o.ID] = true
		if o.Service.Headless {
			item.Address = ""
		}
		item.AllowFrom = append(item.AllowFrom, o.Group.AllowFrom()...)
		hasPolicy := len(o.Group.AllowFrom()) > 0
		if j := snap.Job(s.Namespace, o.JobID); j != nil && j.NetworksClosed && o.Group.HasAddress() && !hasPolicy {
			item.OnNetworks = true
		} else if snap.IsIsolated(s.Namespace) && !hasPolicy {
			item.Unisolated = item.Unisolated || o.Group.UsesHostNetwork()
			item.Isolated = !item.Unisolated
		}
		if o.Why != "" {
			unready[o.ID] = true
		}
		if n := snap.Node(o.NodeID); n != nil && regions.IsCutOff(n.Impairment(), int(o.Slot)) {
			stranded[o.ID] = true
		}
		item.Tags = append(item.Tags, snap.Registration(&o).Tags...)
		if port := o.Listen(); port != 0 {
			item.Ports = append(item.Ports, port)
		}
	}

	maps.DeleteFunc(stranded, func(id string, _ bool) bool { return unready[id] })
	item.Allocations, item.Serving, item.Stranded = len(allocs), len(allocs)-len(unready), len(stranded)
	item.Sleeping = item.Serving == 0 && snap.ServiceSleeps(state.ServiceKey{Namespace: s.Namespace, Name: s.Name})
	for _, f := range regions.ActiveFailovers(snap, state.ServiceKey{Namespace: s.Namespace, Name: s.Name}) {
		item.Failovers = append(item.Failovers, api.ServiceFailover(f))
	}
	item.Missing = item.Allocations - item.Serving
	slices.Sort(item.Tags)
	slices.Sort(item.Ports)
	slices.Sort(item.AllowFrom)
	item.AllowFrom = slices.Compact(item.AllowFrom)
	item.Tags = slices.Compact(item.Tags)
	item.Ports = slices.Compact(item.Ports)
	return item
}

func readService(c *call, snap *state.Snapshot) ([]state.ServiceRegistration, error) {
	p := parser{values: c.query}
	all := p.flag("all")
	if p.err != nil {
		return nil, p.err
	}
	count, key, err := parseChoose(c.query.Get("choose"))
	if err != nil {
		return nil, err
	}
	rows := registrations(snap, slices.Values(snap.Offers(c.opts.namespace, c.id())), all)
	if key != "" {
		rows = choose(rows, count, key)
	}
	return page(c, slices.Values(rows), registrationKeyOf,
		func(r *state.ServiceRegistration) state.ServiceRegistration { return *r })
}

func allocServices(c *call, snap *state.Snapshot) ([]state.ServiceRegistration, error) {
	p := parser{values: c.query}
	all := p.flag("all")
	if p.err != nil {
		return nil, p.err
	}
	a := snap.Alloc(c.id())
	if a == nil {
		return nil, errAllocNotFound(c.id())
	}
	out := []state.ServiceRegistration{}
	for _, r := range registrations(snap, snap.OffersOf(a), all) {
		out = append(out, *r)
	}
	return out, nil
}

func readName(c *call, snap *state.Snapshot) ([]state.NameMeaning, error) {
	if out := c.s.b.ExplainName(snap, c.opts.namespace, c.id()); len(out) > 0 && c.canSee(out[0].Namespace) {
		return out, nil
	}
	if !snap.PodRange().IsValid() {
		return nil, api.NewError(api.CodeConflict, "check the server versions with `drover server members`",
			"services have no DNS names yet: not every server runs a version that supports them")
	}

	next, long := "list services with `drover service list -A`", strings.TrimSuffix(c.id(), ".")+".drover.internal"
	if out := c.s.b.ExplainName(snap, c.opts.namespace, long); len(out) > 0 && c.canSee(out[0].Namespace) {
		next = "the name could be a public one; use " + long
	}
	return nil, api.NewError(api.CodeNotFound, next,
		"allocations in namespace %s cannot resolve the name %s to a service", c.opts.namespace, c.id())
}

// registrations returns the registrations of the ready offers, or of all offers if all is set, sorted by ID.
func registrations(snap *state.Snapshot, offers iter.Seq[state.Offer], all bool) (out []*state.ServiceRegistration) {
	seen := map[string]bool{}
	for o := range offers {
		r := snap.Registration(&o)
		if seen[r.ID] { // several ports of a service may have the same target
			r.ID += "-" + strconv.Itoa(o.Listen())
		}
		seen[r.ID] = true

		if all || o.Why == "" {
			out = append(out, &r)
		}
	}
	slices.SortFunc(out, func(a, b *state.ServiceRegistration) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// parseChoose parses a choose parameter such as "2|key" into a count and a hash key.
func parseChoose(text string) (count int, key string, err error) {
	if text == "" {
		return 0, "", nil
	}
	number, key, _ := strings.Cut(text, "|")
	if count, err = strconv.Atoi(number); err != nil || count < 1 || key == "" {
		return 0, "", api.NewError(api.CodeInvalid, "", `invalid parameter choose=%q: expected a number and a key, such as "2|web"`,
			text)
	}
	return count, key, nil
}

// choose selects count registrations by rendezvous hashing, so that adding or removing one changes as few selections as
// possible.
func choose(rows []*state.ServiceRegistration, count int, key string) []*state.ServiceRegistration {
	weight := func(r *state.ServiceRegistration) uint64 { return xxhash.Sum64String(key + "\x00" + r.ID) }
	rows = slices.Clone(rows)
	slices.SortFunc(rows, func(a, b *state.ServiceRegistration) int { return cmp.Compare(weight(b), weight(a)) })
	rows = rows[:min(count, len(rows))]
	slices.SortFunc(rows, func(a, b *state.ServiceRegistration) int { return strings.Compare(a.ID, b.ID) })
	return rows
}

// watchService waits for a change to the jobs that provide a service.
func watchService(c *call) watchFor {
	ns, name := c.opts.namespace, c.id()
	return watchFor{
		keys: []state.Key{state.KeyJobs(), state.KeyAllocs(), state.KeyNodes()},
		changed: func(snap *state.Snapshot, since uint64) bool {
			row := snap.ServiceName(ns, name)
			changed := func(id string) bool { return snap.JobChangedSince(ns, id, since) }
			return snap.ServiceNamesIndex() > since || row != nil && slices.ContainsFunc(row.Jobs, changed)
		},
	}
}
