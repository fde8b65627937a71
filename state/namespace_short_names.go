package state

import (
	"cmp"
	"fmt"
	"slices"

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
