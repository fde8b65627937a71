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

	created := func(n *Namespace) uint64 {
		if n.Name == NamespaceDefault { // it exists before it has a row
			return 0
		}
		return n.CreateIndex
	}
	byAge := func(a, b *Namespace) int { return cmp.Compare(created(a), created(b)) }

	for _, n := range slices.SortedStableFunc(s.Namespaces(), byAge) {
		if !n.MayShadowPublicNames() {
			names = append(names, n.Name)
		}
	}
	return names
}

// checkDistinctInDNS returns an error if a new namespace would get the DNS names of an existing one that has no
// services: STAGING those of staging, or staging.bank those that bank's tasks search for in staging.
func (s *Snapshot) checkDistinctInDNS(name string) error {
	if s.meta.Level < feature.ShortNames || s.Namespace(name) != nil {
		return nil
	}

	existing := map[string]bool{}
	for n := range s.Namespaces() {
		existing[strings.ToLower(n.Name)] = true
	}

	lower := strings.ToLower(name)
	ambiguous := existing[lower]
	for i, c := range lower {
		if c == '.' && existing[lower[:i]] && existing[lower[i+1:]] {
			ambiguous = true
		}
	}
	if !ambiguous {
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
