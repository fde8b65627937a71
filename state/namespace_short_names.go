package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/stabletext"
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

// untrustedNamespaces returns NetIsolation.Untrusted.
func (s *Snapshot) untrustedNamespaces() (names []string) {
	for _, n := range slices.SortedStableFunc(s.Namespaces(), byDNSPrecedence) {
		if !n.MayShadowPublicNames() {
			names = append(names, n.Name)
		}
	}
	return names
}

// byDNSPrecedence orders namespaces by their claim to a DNS name, and those with equal claims from the oldest.
func byDNSPrecedence(a, b *Namespace) int {
	class := func(n *Namespace) int {
		switch {
		case n.Name == NamespaceDefault: // it exists before it has a row
			return 0
		case n.Origin == originUser:
			return 3
		case n.Name != stabletext.ToLower(n.Name):
			return 2
		}
		return 1
	}
	return cmp.Or(cmp.Compare(class(a), class(b)), cmp.Compare(a.CreateIndex, b.CreateIndex))
}

// AmbiguousNamespaces returns the namespaces that would answer for another's services without an operator's consent:
// STAGING for staging, or staging.bank when bank's tasks search in staging. From level 6 on, their names resolve only
// for their own tasks.
func (s *Snapshot) AmbiguousNamespaces() (names []string) {
	all, taken := s.lowerCaseNamespaces(), map[string]bool{}
	for _, n := range slices.SortedStableFunc(s.Namespaces(), byDNSPrecedence) {
		lower := stabletext.ToLower(n.Name)
		trusted, creatorUnknown := n.MayShadowPublicNames(), n.Origin == "" && n.ShortNames == nil
		caseVariant := taken[lower] && (!trusted || creatorUnknown)
		if caseVariant || !trusted && joinsTwo(lower, all) {
			names = append(names, n.Name)
		}
		taken[lower] = true
	}
	return names
}

func (s *Snapshot) lowerCaseNamespaces() map[string]bool {
	all := map[string]bool{}
	for n := range s.Namespaces() {
		all[stabletext.ToLower(n.Name)] = true
	}
	return all
}

// joinsTwo reports whether a name consists of two of the others and a dot.
func joinsTwo(name string, others map[string]bool) bool {
	for i, c := range name {
		if c == '.' && others[name[:i]] && others[name[i+1:]] {
			return true
		}
	}
	return false
}

// checkDistinctInDNS returns an error if a new namespace would share DNS names with an existing one.
func (s *Snapshot) checkDistinctInDNS(name string) error {
	if s.meta.Level < feature.ShortNames || s.Namespace(name) != nil {
		return nil
	}

	lower, existing := stabletext.ToLower(name), s.lowerCaseNamespaces()
	ambiguous := existing[lower] || joinsTwo(lower, existing)

	existing[lower] = true
	for other := range existing { // the new one must not make an existing one ambiguous either
		ambiguous = ambiguous || existing[lower+"."+other] || existing[other+"."+lower]
	}
	if !ambiguous {
		return nil
	}
	return fmt.Errorf("the new namespace %q would share DNS names with an existing one; check its spelling, or have "+
		"an operator create it from a file with `drover namespace apply`: %w", name, ErrConflict)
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
