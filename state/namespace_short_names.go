package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/feature"
)

// Values of Namespace.Origin.
const (
	originOperator = "operator"
	originUser     = "user"
)

// MayShadowPublicNames reports whether DNS names that could be public ones may resolve to the namespace's services for
// clients outside it. The default namespace needs permission, because tasks in the host network get its short names.
func (n *Namespace) MayShadowPublicNames() bool {
	if n.ShortNames != nil {
		return *n.ShortNames
	}

	restricted := n.Capabilities != nil && n.Capabilities.DisableHostAccess
	return !restricted && n.Origin != originUser && n.Name != NamespaceDefault
}

// untrustedNamespaces returns NetIsolation.Untrusted. It is empty until an operator is able to allow short names.
func (s *Snapshot) untrustedNamespaces() (names []string) {
	if s.meta.Level < feature.ShortNames {
		return nil
	}

	for _, n := range slices.SortedStableFunc(s.Namespaces(), byDNSPrecedence) {
		if !n.MayShadowPublicNames() {
			names = append(names, n.Name)
		}
	}
	return names
}

// byDNSPrecedence orders namespaces from the oldest, but those that users created after the others.
func byDNSPrecedence(a, b *Namespace) int {
	class := func(n *Namespace) int {
		switch {
		case n.Name == NamespaceDefault: // it exists before it has a row
			return 0
		case n.Origin != originUser:
			return 1
		}
		return 2
	}
	return cmp.Or(cmp.Compare(class(a), class(b)), cmp.Compare(a.CreateIndex, b.CreateIndex))
}

// AmbiguousNamespaces returns the untrusted namespaces that share DNS names with one that has precedence. Their names
// resolve only for their own tasks, or they would answer for the services that the other one has stopped.
func (s *Snapshot) AmbiguousNamespaces() (names []string) {
	taken := map[string]bool{}
	for n := range s.Namespaces() {
		if n.MayShadowPublicNames() {
			taken[strings.ToLower(n.Name)] = true
		}
	}

	for _, name := range s.untrustedNamespaces() {
		if name != NamespaceDefault && sharesDNSNames(name, taken) {
			names = append(names, name)
		}
		taken[strings.ToLower(name)] = true
	}
	return names
}

// sharesDNSNames reports whether a namespace would get the DNS names of one of others, which are in lower case: STAGING
// those of staging, or staging.bank those that bank's tasks search for in staging.
func sharesDNSNames(name string, others map[string]bool) bool {
	name = strings.ToLower(name)
	for i, c := range name {
		if c == '.' && others[name[:i]] && others[name[i+1:]] {
			return true
		}
	}
	return others[name]
}

// checkDistinctInDNS returns an error if a new namespace would share DNS names with an existing one.
func (s *Snapshot) checkDistinctInDNS(name string) error {
	if s.meta.Level < feature.ShortNames || s.Namespace(name) != nil {
		return nil
	}

	existing := map[string]bool{}
	for n := range s.Namespaces() {
		existing[strings.ToLower(n.Name)] = true
	}

	if !sharesDNSNames(name, existing) {
		return nil
	}
	return fmt.Errorf("the new namespace %q would share DNS names with an existing one; check its spelling, or have "+
		"an operator create it with `drover namespace apply`: %w", name, ErrConflict)
}

// withStoredTrust returns the row that PutNamespace stores for n.
func (s *Snapshot) withStoredTrust(n Namespace) *Namespace {
	if old := s.Namespace(n.Name); old != nil {
		n.Origin, n.ShortNames = old.Origin, cmp.Or(n.ShortNames, old.ShortNames)
	} else if s.meta.Level >= feature.ShortNames {
		n.Origin = originOperator
	}
	return &n
}

// TrustNamespace records that the job, variable or volume that created a namespace was an operator's. From level 6 on.
type TrustNamespace struct {
	Name        string
	CreateIndex uint64
	Time        int64
}

func (c TrustNamespace) info() commandInfo {
	return commandInfo{kind: "TrustNamespace", level: feature.ShortNames, at: c.Time}
}

func (c TrustNamespace) apply(t *tx) (any, error) {
	old := tableOf[Namespace](t.next).get(c.Name)
	if old == nil || old.CreateIndex != c.CreateIndex {
		return nil, fmt.Errorf("trust namespace %q: %w", truncate(c.Name, maxNameBytes), ErrNotFound)
	}

	// This completes the creation, so the row must not look modified: an import keeps modified namespaces.
	n := *old
	n.Origin = originOperator
	tableOf[Namespace](t.next).remove(t, n.Name)
	return upsert(t, &n)
}
