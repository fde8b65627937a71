package rule

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
)

// Entry associates a rule with a value.
type Entry[T any] struct {
	Rule     *Rule
	Priority int // the matching entry with the highest priority wins; on a tie, the first
	Value    T
}

// Router finds the entry that matches a request. It is safe for concurrent use. A request is compared only with the
// rules that name its host and the rules that accept any host.
type Router[T any] struct {
	entries []Entry[T]       // by descending priority
	byHost  map[string][]int // ascending indexes into entries; a host may start with *.
	anyHost []int            // the entries that may match any host
}

// NewRouter returns a router for the entries. It does not modify the slice.
func NewRouter[T any](entries []Entry[T]) *Router[T] {
	r := &Router[T]{entries: slices.Clone(entries), byHost: map[string][]int{}}
	slices.SortStableFunc(r.entries, func(r, b Entry[T]) int { return cmp.Compare(b.Priority, r.Priority) })
	for i := range r.entries {
		hosts := r.entries[i].Rule.root.requiredHosts()
		if len(hosts) == 0 || slices.ContainsFunc(hosts, func(h string) bool { return strings.HasPrefix(h, "**") }) {
			r.anyHost = append(r.anyHost, i)
			continue
		}
		for _, host := range hosts {
			if indexes := r.byHost[host]; len(indexes) == 0 || indexes[len(indexes)-1] != i {
				r.byHost[host] = append(indexes, i)
			}
		}
	}
	return r
}

// FindAmong returns the value of the best entry that matches a request. found is false if none matches. It evaluates
// only the entries that admit accepts, and a nil admit accepts all.
func (r *Router[T]) FindAmong(req *http.Request, admit func(T) bool) (value T, found bool) {
	prepared := newRequest(req)
	lists := [3][]int{r.byHost[prepared.host], nil, r.anyHost}
	if dot := strings.IndexByte(prepared.host, '.'); dot > 0 {
		lists[1] = r.byHost["*"+prepared.host[dot:]]
	}
	for {
		best := -1
		for i, list := range lists {
			if len(list) > 0 && (best < 0 || list[0] < lists[best][0]) {
				best = i
			}
		}
		if best < 0 {
			return value, false
		}
		if e := &r.entries[lists[best][0]]; (admit == nil || admit(e.Value)) && e.Rule.root.matches(prepared) {
			return e.Value, true
		}
		lists[best] = lists[best][1:]
	}
}

// requiredHosts returns the hosts of which a request must have one to match, or nil if any host can match.
func (n *node) requiredHosts() []string {
	switch n.op {
	case 0:
		return n.hosts
	case '&':
		for _, part := range n.operands {
			if hosts := part.requiredHosts(); len(hosts) > 0 {
				return hosts
			}
		}
	case '|':
		var all []string
		for _, part := range n.operands {
			hosts := part.requiredHosts()
			if len(hosts) == 0 {
				return nil
			}
			all = append(all, hosts...)
		}
		return all
	}
	return nil
}

// Hosts returns the host names in the rule, in order, for certificates and listings. They include wildcards such as
// *.example.com, but not the names that a HostRegexp matches.
func (r *Rule) Hosts() []string {
	var all []string
	seen := map[string]bool{}
	for _, host := range r.root.namedHosts() {
		if !seen[host] {
			seen[host] = true
			all = append(all, host)
		}
	}
	return all
}

func (n *node) namedHosts() []string {
	all := slices.Clone(n.hosts)
	if n.op != '!' {
		for _, part := range n.operands {
			all = append(all, part.namedHosts()...)
		}
	}
	return all
}
