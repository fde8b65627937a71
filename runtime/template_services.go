package runtime

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
)

// ServiceInstance is a ready instance of a service, as templates see it.
type ServiceInstance struct {
	ID, Name, Namespace string
	Address             string
	Port                int
	Tags                []string
	Node, NodeAddress   string
	AllocID             string
}

// ServiceEntry is an element of the service list that templates see.
type ServiceEntry struct {
	Name string
	Tags []string
}

// serviceReader reads services for the templates of one task, and remembers which ones it has read.
type serviceReader struct {
	table func() *state.NetTable
	// digest of each service when it was read; the zero key is the whole list
	seen map[state.ServiceKey]uint64
	own  map[state.ServiceKey][]ServiceInstance // each service when it last included the allocation itself
}

func isServiceFunction(function string) bool {
	return strings.HasSuffix(strings.ToLower(strings.TrimSuffix(function, "s")), "service")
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
	if function == "services" || function == "nomadServices" {
		s.markRead(table, state.ServiceKey{})
		return serviceEntries(table, a.Namespace, restarting), nil
	}
	count, key := 0, ""
	if len(args) == 3 {
		var err error
		if count, err = strconv.Atoi(args[0]); err != nil || count < 1 {
			return nil, fmt.Errorf("%s %s: expected a count, a key and a service name", function,
				strings.Join(args, " "))
		}
		key, args = args[1], args[2:]
	}
	if len(args) != 1 {
		return nil, fmt.Errorf("%s takes a service name, or a count, a key and a service name", function)
	}
	name, _, _ := strings.Cut(args[0], "|") // ignore the health filter; only passing instances are listed
	name, _, _ = strings.Cut(name, "@")
	tag, tagged := "", false
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		tag = name[:i]
		name = name[i+1:]
		tagged = true
	}
	k := state.ServiceKey{Namespace: a.Namespace, Name: name}
	s.markRead(table, k)
	all := s.withOwn(a.ID, k, serviceInstances(table, k, restarting))
	if tagged {
		all = slices.DeleteFunc(all, func(i ServiceInstance) bool { return !slices.Contains(i.Tags, tag) })
	}
	if count > 0 {
		weight := func(i ServiceInstance) uint64 { return xxhash.Sum64String(key + "\x00" + i.ID) }
		slices.SortFunc(all, func(a, b ServiceInstance) int { return cmp.Compare(weight(b), weight(a)) })
		all = all[:min(count, len(all))]
	}
	return all, nil
}

// markRead records that a service was read. The first digest stays, so that a change between two reads is not missed.
func (s *serviceReader) markRead(t *state.NetTable, k state.ServiceKey) {
	if s.seen == nil {
		s.seen = map[state.ServiceKey]uint64{}
	}
	if _, ok := s.seen[k]; !ok {
		s.seen[k] = serviceDigest(t, k)
	}
}

// withOwn keeps an allocation in its own view of a service once it has been listed there. Otherwise a crash or a
// failing check would change a template that lists its own service, and cause a further restart.
func (s *serviceReader) withOwn(allocID string, k state.ServiceKey, all []ServiceInstance) []ServiceInstance {
	isOwn := func(i ServiceInstance) bool { return i.AllocID == allocID }
	if slices.ContainsFunc(all, isOwn) {
		if s.own == nil {
			s.own = map[state.ServiceKey][]ServiceInstance{}
		}
		s.own[k] = slices.Clone(all)
		return all
	}
	// Each own instance goes back behind the instances that preceded it, so that the order does not change either.
	pos := 0
	for _, before := range s.own[k] {
		if isOwn(before) {
			all = slices.Insert(all, pos, before)
			pos++
		} else if i := slices.IndexFunc(all, func(i ServiceInstance) bool { return i.ID == before.ID }); i >= 0 {
			pos = i + 1
		}
	}
	return all
}

// serviceDigest returns the digest of a service, or 0 if it does not exist.
func serviceDigest(t *state.NetTable, k state.ServiceKey) uint64 {
	if k == (state.ServiceKey{}) {
		return t.Digest + t.RestartDigest()
	}
	if v := t.Service(k); v != nil {
		return v.Digest() + v.RestartDigest()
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
		if table != nil && serviceDigest(table, k) != previous {
			return true
		}
	}
	return false
}

func endpointsOf(v *state.NetService, restarting bool) []state.Endpoint {
	if restarting && len(v.WithRestarting) > 0 {
		return v.WithRestarting
	}
	return v.Endpoints
}

func serviceInstances(t *state.NetTable, k state.ServiceKey, restarting bool) []ServiceInstance {
	all := []ServiceInstance{}
	v := t.Service(k)
	if v == nil {
		return all
	}
	for _, e := range endpointsOf(v, restarting) {
		n := t.Node(e.Node)
		if n == nil {
			continue
		}
		i := ServiceInstance{
			ID: e.AllocID + "-" + strconv.Itoa(e.Port), Name: v.Name, Namespace: v.Namespace, AllocID: e.AllocID,
			Address: n.HostIP.String(), Port: e.Port, Tags: tagsOf(&e), Node: n.Name, NodeAddress: n.HostIP.String(),
		}
		if e.Slot > 0 {
			i.Address = state.PodAddr(t.Range, e.Node, e.Slot).String()
		}
		all = append(all, i)
	}
	return all
}

func tagsOf(e *state.Endpoint) []string {
	if e.Tags == "" {
		return []string{}
	}
	return strings.Split(e.Tags, "\n")
}

func serviceEntries(t *state.NetTable, namespace string, restarting bool) []ServiceEntry {
	all := []ServiceEntry{}
	for _, v := range t.Services {
		if v.Namespace != namespace {
			continue
		}
		entry := ServiceEntry{Name: v.Name, Tags: []string{}}
		for _, e := range endpointsOf(&v, restarting) {
			entry.Tags = append(entry.Tags, tagsOf(&e)...)
		}
		slices.Sort(entry.Tags)
		entry.Tags = slices.Compact(entry.Tags)
		all = append(all, entry)
	}
	return all
}

// ServicesChanged makes every task check whether a service that its templates read has changed.
func (r *Runner) ServicesChanged() { r.servicesChanged.notify() }
