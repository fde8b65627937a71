package runtime

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// ServiceInstance is an instance of a service, as a custom Values can return it to templates.
type ServiceInstance struct {
	ID, Name, Namespace string
	Address             string
	Port                int
	Tags                []string
	Node, NodeAddress   string
	AllocID             string
}

// ServiceEntry is an element of a service list, as a custom Values can return it to templates.
type ServiceEntry struct {
	Name string
	Tags []string
}

// serviceReader reads services for the templates of one task, and remembers which ones it has read.
type serviceReader struct {
	table   func() *state.NetTable
	digests *serviceDigests
	// digest of each service when it was read; the zero key is the whole list
	seen map[state.ServiceKey]uint64
	own  map[healthyQuery][]templates.Instance // the result of each query when it last included the allocation itself

	group *state.TaskGroup // of the allocation, as of the last update of the templates; may be nil
}

// healthyQuery identifies the healthy instances of a service.
type healthyQuery struct {
	name     string
	warnings bool // including those with the status warning
}

func isServiceFunction(function string) bool {
	return slices.Contains(
		[]string{"service", "services", "nomadService", "nomadServices", "node", "nodes", "datacenters"}, function)
}

func (s *serviceReader) current() *state.NetTable {
	if s.table == nil {
		return nil
	}
	return s.table()
}

// read implements the service functions. With restarting, allocations stay listed during their voluntary restarts. That
// is for templates which restart their task: otherwise one restart would cause others, in a loop if two jobs list each
// other.
func (s *serviceReader) read(a *state.Alloc, function string, args []string, restarting bool) (any, error) {
	table := s.current()
	if table == nil {
		return nil, fmt.Errorf("this node has not received the service table yet: %w", ErrUnavailable)
	}

	c := templateCatalog{Table: templateView(table), Namespace: a.Namespace, NodeID: a.NodeID, Restarting: restarting}
	result, err := s.query(table, c, a.ID, function, args)
	if err == nil {
		err = checkPending(table, result)
	}
	if err != nil {
		return nil, err
	}
	return result, nil
}

// query evaluates a service function in c, which is a view of table.
func (s *serviceReader) query(
	table *state.NetTable, c templateCatalog, allocID, function string, args []string,
) (any, error) {
	if function == "service" || function == "nomadService" {
		return s.instances(table, c, allocID, function, args)
	}
	s.markRead(table, state.ServiceKey{})
	switch query := strings.Join(args, ""); function {
	case "node":
		if n, ok := c.Node(query); ok {
			return n, nil
		}
		return nil, nil
	case "nodes":
		return c.Nodes(query), nil
	case "datacenters":
		return c.Datacenters(), nil
	default:
		return c.Services(query), nil
	}
}

func (s *serviceReader) instances(
	table *state.NetTable, c templateCatalog, allocID, function string, args []string,
) (any, error) {
	q, err := templates.ParseServiceQuery(function, args)
	if err == nil {
		q, err = c.Resolve(q)
	}
	if err != nil {
		return nil, err
	}
	s.markRead(table, state.ServiceKey{Namespace: c.Namespace, Name: q.Name})
	all := slices.DeleteFunc(c.Instances(q.Name), func(i templates.Instance) bool { return !q.AcceptsStatus(i.Status) })
	if q.AcceptsStatus(templates.Passing) && !q.AcceptsStatus(templates.Critical) {
		all = s.withOwn(allocID, healthyQuery{q.Name, q.AcceptsStatus(templates.Warning)}, all)
	}
	all = slices.DeleteFunc(all, func(i templates.Instance) bool { return !q.Matches(i) })
	return q.Arrange(all), nil
}

// ownServicesWait is how long a starting task waits for its allocation to appear in the service table.
const ownServicesWait = 2 * time.Second

// awaitOwnServices waits until the service table is as recent as the allocation, which reaches the node separately.
// Otherwise a template that lists a service of its own group would miss it, and restart the task soon after.
func (t *task) awaitOwnServices(ctx context.Context, r *renderer) {
	readsOwn := slices.ContainsFunc(r.rec.group().Services, func(v state.Service) bool {
		return slices.ContainsFunc(r.task.Templates, func(tpl state.Template) bool {
			return strings.Contains(tpl.EmbeddedTmpl, v.Name) && strings.Contains(tpl.EmbeddedTmpl, "ervice ")
		})
	})
	if !readsOwn {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ownServicesWait)
	defer cancel()
	for {
		changed := t.a.r.servicesChanged.wait()
		if table := t.services.current(); table == nil || table.Index >= r.rec.Alloc.CreateIndex {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// markRead records that a service was read. The first digest stays, so that a change between two reads is not missed.
func (s *serviceReader) markRead(t *state.NetTable, k state.ServiceKey) {
	if s.seen == nil {
		s.seen = map[state.ServiceKey]uint64{}
	}
	if _, ok := s.seen[k]; !ok {
		s.seen[k] = s.digests.of(t, k)
	}
}

// withOwn keeps an allocation in its own view of a service once it has been listed there. Otherwise a crash or a
// failing check would change a template that lists its own service, and cause a further restart.
func (s *serviceReader) withOwn(allocID string, query healthyQuery, all []templates.Instance) []templates.Instance {
	if !s.mayProvide(query.name) {
		return all
	}

	isOwn := func(i templates.Instance) bool { return i.AllocID == allocID }
	if slices.ContainsFunc(all, isOwn) {
		if s.own == nil {
			s.own = map[healthyQuery][]templates.Instance{}
		}
		s.own[query] = slices.Clone(all)
		return all
	}
	// Each own instance goes back behind the instances that preceded it, so that the order does not change either.
	pos := 0
	for _, before := range s.own[query] {
		if isOwn(before) {
			all = slices.Insert(all, pos, before)
			pos++
		} else if i := slices.IndexFunc(all, func(i templates.Instance) bool { return i.ID == before.ID }); i >= 0 {
			pos = i + 1
		}
	}
	return all
}

// mayProvide reports whether the allocation may still have a service, which an update can rename or remove in place.
func (s *serviceReader) mayProvide(name string) bool {
	matches := func(v state.Service) bool { return strings.EqualFold(v.Name, name) || strings.Contains(v.Name, "${") }
	inTask := func(t state.Task) bool { return slices.ContainsFunc(t.Services, matches) }
	return s.group == nil || slices.ContainsFunc(s.group.Services, matches) ||
		slices.ContainsFunc(s.group.Tasks, inTask)
}

// serviceDigests caches the digests of the latest service table for all tasks of a node. Each task compares them after
// every change of the table, and computing one reads all endpoints of the service.
type serviceDigests struct {
	mu    sync.Mutex
	table *state.NetTable // tables are immutable
	known map[state.ServiceKey]uint64
}

// of returns the result of serviceDigest.
func (d *serviceDigests) of(t *state.NetTable, k state.ServiceKey) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.table != t {
		d.table, d.known = t, map[state.ServiceKey]uint64{}
	}
	digest, ok := d.known[k]
	if !ok {
		digest = serviceDigest(t, k)
		if t.Unroutable { // the catalog omits instances
			digest = ^digest
		}
		d.known[k] = digest
	}
	return digest
}

// remoteDigest changes when the endpoints of a service get other addresses because a node has changed its site.
func remoteDigest(t *state.NetTable, v *state.NetService) (sum uint64) {
	for i := range v.Endpoints {
		if node := v.Endpoints[i].Node; t.Tunnels(node) {
			sum = 31*sum + addressDigest(t, node)
		}
	}
	return sum
}

// serviceDigest returns the digest of a service, or 0 if it does not exist.
func serviceDigest(t *state.NetTable, k state.ServiceKey) uint64 {
	if k == (state.ServiceKey{}) {
		view := uint64(t.Self)
		for _, node := range t.Unverified {
			view = 31*view + addressDigest(t, node)
		}
		return t.Digest + t.RestartDigest() + view
	}
	if v := t.Service(k); v != nil {
		return v.Digest() + v.RestartDigest() + remoteDigest(t, v)
	}
	return 0
}

// changed reports whether a service has changed since it was read.
func (s *serviceReader) changed() bool {
	if len(s.seen) == 0 {
		return false
	}
	table := s.current()
	for k, previous := range s.seen {
		if table != nil && s.digests.of(table, k) != previous {
			return true
		}
	}
	return false
}

// ServicesChanged makes every task check whether a service that its templates read has changed.
func (r *Runner) ServicesChanged() { r.servicesChanged.notify() }
