package edge

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/status/netview"
)

// shortDomain is the search domain for names such as db.prod. With Domain in its place, a
// search for example.shop would look like a query for the long name, which every client may resolve.
const shortDomain = "short-names." + Domain

// lookup resolves a lower-case name. client is the namespace of the client, or "" if it uses the node's address.
func (z *Zone) lookup(name, client string) (target, bool) {
	if short, searched := strings.CutSuffix(name, "."+shortDomain); searched {
		return z.lookupShort(short, client)
	}
	inner, inDomain := cutDomain(name)
	if !inDomain {
		return z.lookupOutsideDomain(name, client)
	}

	t, found := z.findQualified(inner, client, func(name, namespace string) (target, bool) {
		if name, compat := cutCompatDomain(name); compat {
			return z.findTagged(name, namespace)
		}
		return z.find(name, namespace)
	})
	return t, found && !z.capturesSearch(inner, t, client)
}

// capturesSearch reports whether a name may stem from the search domain of another namespace than the target's, and
// mean something else.
//
// A search from bank for db.prod or example.com must not end in the namespace prod.bank or com.bank.
func (z *Zone) capturesSearch(name string, t target, client string) bool {
	searchers := []string{client}
	if client == "" {
		searchers = []string{defaultNamespace}
		if all := z.namespacesIn(name, client); len(all) > 0 {
			searchers = append(searchers, all[0])
		}
	}

	owner := t.service.Namespace
	return slices.ContainsFunc(searchers, func(searcher string) bool {
		short, searched := cutNamespace(name, searcher)
		if !searched || searcher == owner || z.rank(owner) == trusted {
			return false
		}
		_, ambiguous := z.lookupShort(short, client)
		return ambiguous || netview.MayBePublic(short) || strings.EqualFold(owner, searcher)
	})
}

// lookupOutsideDomain resolves names outside the cluster's domain. Names that it does not find belong to other
// resolvers.
//
// Consul has no namespaces, so its names are looked up in the client's namespace and then in the default namespace.
// Short names are supported for programs that ignore search domains, and for musl, which applies them only to names
// without a dot.
func (z *Zone) lookupOutsideDomain(name, client string) (target, bool) {
	namespace := cmp.Or(client, defaultNamespace)
	if inner, compat := cutCompatDomain(name); compat {
		t, found := z.findTagged(inner, namespace)
		if !found {
			t, found = z.findTagged(inner, defaultNamespace)
		}
		return t, found
	}

	if t, found := z.find(name, namespace); found && z.permits(name, t, client) {
		return t, true
	}
	if t, found := z.lookupKubernetes(name, client); found {
		return t, true
	}
	return z.lookupShort(name, client)
}

// lookupShort resolves a name that ends in its namespace, such as db.prod.
func (z *Zone) lookupShort(name, client string) (target, bool) {
	t, found := z.findQualified(name, client, z.find)
	return t, found && z.permits(name, t, client)
}

// permits reports whether a short name may resolve to a target for a client.
func (z *Zone) permits(name string, t target, client string) bool {
	owner := t.service.Namespace
	return owner == client || z.rank(owner) == trusted || !netview.MayBePublic(name)
}

// findQualified resolves a name that ends in a namespace by calling find with the two parts.
func (z *Zone) findQualified(name, client string, find func(name, namespace string) (target, bool)) (target, bool) {
	all := z.namespacesIn(name, client)
	for i, namespace := range all {
		sameName := func(other string) bool { return strings.EqualFold(other, namespace) }
		if slices.ContainsFunc(all[:i], sameName) && z.rank(namespace) != trusted {
			continue
		}

		rest, _ := cutNamespace(name, namespace)
		if t, found := find(rest, namespace); found {
			return t, true
		}
	}
	return target{}, false
}

// namespacesIn returns the namespaces that a name ends in. There can be several, because DNS ignores case and
// namespaces may contain dots. The client's own comes first, and the others follow by rank.
func (z *Zone) namespacesIn(name, client string) (all []string) {
	for name != "" {
		_, name, _ = strings.Cut(name, ".")
		all = append(all, z.namespaces[name]...)
	}

	if i := z.table.Isolation; i != nil {
		all = slices.DeleteFunc(all, func(n string) bool { return n != client && slices.Contains(i.Ambiguous, n) })
	}

	rank := func(namespace string) int {
		if namespace == client {
			return trusted - 1
		}
		return z.rank(namespace)
	}
	slices.SortStableFunc(all, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}

// trusted is the rank of the namespaces that may shadow public names.
const trusted = -1

// rank orders namespaces by their claim to a name: trusted ones first, then the others by precedence.
func (z *Zone) rank(namespace string) int {
	if z.table.Isolation == nil {
		return trusted
	}
	return slices.Index(z.table.Isolation.Untrusted, namespace)
}

func cutNamespace(name, namespace string) (rest string, found bool) {
	return strings.CutSuffix(name, "."+strings.ToLower(namespace))
}
