package rule

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
)

// Entry is a rule with what it leads to.
type Entry[T any] struct {
	Rule     *Rule
	Priority int // of the entries whose rules match, the highest; of equal ones the first
	Value    T
}

// Router finds the entry of a request. It may be used by any goroutine. A request is compared with the rules that ask
// for its host and those that ask for none, however many others there are.
type Router[T any] struct {
	entries []Entry[T]       // the best first
	byHost  map[string][]int // places in entries, ascending; hosts may begin with *.
	others  []int            // that any host may lead to
}

// NewRouter makes a router. The entries stay as they are.
func NewRouter[T any](entries []Entry[T]) *Router[T] {
	r := &Router[T]{entries: slices.Clone(entries), byHost: map[string][]int{}}
	slices.SortStableFunc(r.entries, func(a, b Entry[T]) int { return cmp.Compare(b.Priority, a.Priority) })
	for i := range r.entries {
		hosts := r.entries[i].Rule.root.only()
		if len(hosts) == 0 || slices.ContainsFunc(hosts, func(h string) bool { return strings.HasPrefix(h, "**") }) {
			r.others = append(r.others, i)
			continue
		}
		for _, host := range hosts {
			if at := r.byHost[host]; len(at) == 0 || at[len(at)-1] != i {
				r.byHost[host] = append(at, i)
			}
		}
	}
	return r
}

// Find is what a request leads to; false when no rule means it.
func (r *Router[T]) Find(q *http.Request) (value T, found bool) { return r.FindAmong(q, nil) }

// FindAmong is Find among the entries that admit accepts; nil accepts all. The rules of others are not evaluated.
func (r *Router[T]) FindAmong(q *http.Request, admit func(T) bool) (value T, found bool) {
	a := newAsked(q)
	lists := [3][]int{r.byHost[a.host], nil, r.others}
	if dot := strings.IndexByte(a.host, '.'); dot > 0 {
		lists[1] = r.byHost["*"+a.host[dot:]]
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
		if e := &r.entries[lists[best][0]]; (admit == nil || admit(e.Value)) && e.Rule.root.matches(a) {
			return e.Value, true
		}
		lists[best] = lists[best][1:]
	}
}

// only are the hosts without one of which no request is meant; none when it may have any.
func (n *node) only() []string {
	switch n.op {
	case 0:
		return n.hosts
	case '&':
		for _, part := range n.parts {
			if hosts := part.only(); len(hosts) > 0 {
				return hosts
			}
		}
	case '|':
		var all []string
		for _, part := range n.parts {
			hosts := part.only()
			if len(hosts) == 0 {
				return nil
			}
			all = append(all, hosts...)
		}
		return all
	}
	return nil
}

// Hosts are the names that the rule asks for, in its order, for certificates and lists. *.example.com may be among
// them, what a HostRegexp matches is not.
func (r *Rule) Hosts() []string {
	var all []string
	for _, host := range r.root.named() {
		if !slices.Contains(all, host) {
			all = append(all, host)
		}
	}
	return all
}

func (n *node) named() []string {
	all := slices.Clone(n.hosts)
	if n.op != '!' {
		for _, part := range n.parts {
			all = append(all, part.named()...)
		}
	}
	return all
}
