package edge

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/network/shortnames"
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

	rest, ns := cutLastLabel(inner)
	if rest, compat := cutCompatDomain(rest); compat {
		return z.findTagged(rest, ns)
	}
	t, found := z.find(rest, ns)

	// A search from bank for example.com must not find the services of the namespaces com.bank and BANK.
	searcher := cmp.Or(client, z.namespaces[ns])
	if client == "" && ns == defaultNamespace {
		searcher = ns
	}
	if short, searched := strings.CutSuffix(inner, "."+strings.ToLower(searcher)); found && searched {
		return t, z.permits(short, t, searcher)
	}
	return t, found
}

// lookupOutsideDomain resolves names outside the cluster's domain. Names that it does not find belong to other
// resolvers.
//
// Consul has no namespaces, so its names are looked up in the client's namespace and then in the default namespace.
// Short names are supported for programs that ignore search domains, and for musl, which applies them only to names
// without a dot.
func (z *Zone) lookupOutsideDomain(name, client string) (target, bool) {
	namespace := strings.ToLower(cmp.Or(client, defaultNamespace))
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
	if t, found := z.lookupKubernetes(name); found {
		return t, true
	}
	return z.lookupShort(name, client)
}

// lookupShort resolves a name that ends in its namespace, such as db.prod.
func (z *Zone) lookupShort(name, client string) (target, bool) {
	t, found := z.find(cutLastLabel(name))
	return t, found && z.permits(name, t, client)
}

// permits reports whether a short name may resolve to a target for a client. It judges the service that was found,
// because names ignore case and can be split into a service and a namespace in several ways.
func (z *Zone) permits(name string, t target, client string) bool {
	owner := t.service.Namespace
	if owner == client || z.table.Isolation == nil {
		return true
	}

	_, untrusted := slices.BinarySearch(z.table.Isolation.Untrusted, owner)
	return !untrusted || !shortnames.MayBePublic(name)
}
