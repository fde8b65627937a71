package state

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// NamespaceDefault is the namespace of jobs that do not specify one. It exists in every cluster.
const NamespaceDefault = "default"

// Namespace isolates a set of jobs, services and variables.
type Namespace struct {
	Name        string
	Description string            `json:",omitempty"`
	Meta        map[string]string `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64

	// Limits for jobs that are registered from now on. nil means no limits.
	Capabilities          *NamespaceCapabilities `json:",omitempty"`
	NodePoolConfiguration *NamespaceNodePools    `json:",omitempty"`

	// Ingress lists the host names and TCP ports that an operator has assigned to the namespace. From level 4 on.
	Ingress *NamespaceIngress `json:",omitempty"`
	// Quota names the quota that its allocations, volumes and variables count against. From level 4 on.
	Quota string `json:",omitempty"`
	// Isolated makes groups without a network policy reject the allocations of other namespaces. From level 5 on.
	// From level 8 on, it is the default of a new namespace.
	Isolated bool `json:",omitempty"`
	// ShortNames is an operator's decision on whether its DNS names resolve outside it even if they could be public
	// ones. PutNamespace keeps the stored value if it is nil. From level 6 on.
	ShortNames *bool `json:",omitempty"`
	// Origin is "operator" or "user", depending on who created the namespace, and "" if that was before level 6.
	// Requests cannot set it.
	Origin string `json:",omitempty"`
}

func namespaceTable() tableSpec[Namespace] {
	return tableSpec[Namespace]{
		name: "namespaces", key: func(n *Namespace) string { return n.Name },
		backup:   backupPlain,
		indexes:  func(n *Namespace) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
		commands: []commandKind{command[PutNamespace](), command[DeleteNamespace](), command[TrustNamespace]()},
	}
}

// Namespace returns the named namespace, or nil. The default namespace always exists.
func (s *Snapshot) Namespace(name string) *Namespace {
	if n := tableOf[Namespace](s).get(name); n != nil || name != NamespaceDefault {
		return n
	}
	return &Namespace{Name: name}
}

// Namespaces yields all namespaces, ordered by name.
func (s *Snapshot) Namespaces() iter.Seq[*Namespace] {
	all := slices.Collect(tableOf[Namespace](s).all())
	if tableOf[Namespace](s).get(NamespaceDefault) == nil {
		all = append(all, &Namespace{Name: NamespaceDefault})
	}
	slices.SortFunc(all, func(a, b *Namespace) int { return strings.Compare(a.Name, b.Name) })
	return slices.Values(all)
}

// Validate checks a namespace.
func (n *Namespace) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.name("name", n.Name)
	if len(n.Description) > maxTextBytes {
		v.errorf("description", "must be at most %d bytes, got %d", maxTextBytes, len(n.Description))
	}
	v.pairs("meta", n.Meta, maxMetaBytes)
	v.namespaceLimits(n)
	v.namespaceIngress(n.Ingress)
	return errors.Join(errs...)
}

// PutNamespace creates or replaces a namespace.
type PutNamespace struct {
	RequestID string
	Namespace *Namespace
	Time      int64
}

func (c PutNamespace) info() commandInfo {
	s := commandInfo{kind: "PutNamespace", level: 3, at: c.Time, request: c.RequestID}
	if c.Namespace != nil {
		s.object = "namespace " + c.Namespace.Name
		if c.Namespace.needsLevel4() {
			s.level = 4
		}
		if c.Namespace.Isolated {
			s.level = feature.Isolation
		}
		if c.Namespace.ShortNames != nil || c.Namespace.Origin != "" {
			s.level = feature.ShortNames
		}
	}
	return s
}

func (c PutNamespace) validate() error {
	if c.Namespace == nil {
		return fmt.Errorf("write namespace: namespace is missing: %w", ErrInvalid)
	}
	if err := c.Namespace.Validate(); err != nil {
		return fmt.Errorf("write namespace %q: %w: %w", truncate(c.Namespace.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c PutNamespace) apply(t *tx) (any, error) {
	if c.Namespace == nil || checkName(c.Namespace.Name) != nil {
		return nil, fmt.Errorf("write namespace: name is missing or invalid: %w", ErrInvalid)
	}
	t.takeDeleted(c.Namespace.Name)
	t.changes.dirty = true // jobs that its quota blocked may fit now
	defer t.updateListedClaims(t.next.listedFor(c.Namespace.Name), c.Namespace.Ingress)
	return upsert(t, t.next.withStoredTrust(*c.Namespace))
}

// DeleteNamespace deletes a namespace that has no jobs.
type DeleteNamespace struct {
	RequestID string
	Name      string
	Time      int64
}

func (c DeleteNamespace) info() commandInfo {
	return commandInfo{kind: "DeleteNamespace", level: 3, at: c.Time, request: c.RequestID,
		object: "namespace " + c.Name}
}

func (c DeleteNamespace) apply(t *tx) (any, error) {
	name := truncate(c.Name, maxNameBytes)
	switch {
	case c.Name == NamespaceDefault:
		return nil, fmt.Errorf("delete namespace %q: the default namespace cannot be deleted: %w", name, ErrConflict)
	case t.next.Namespace(c.Name) == nil:
		return nil, fmt.Errorf("delete namespace %q: %w", name, ErrNotFound)
	}
	for j := range t.next.JobsByPrefix(c.Name, "") {
		return nil, fmt.Errorf("delete namespace %q: the namespace contains %w; purge its jobs first: %w", name,
			&jobMention{[]string{j.Namespace}, fmt.Sprintf("job %q", j.ID), "a job"}, ErrConflict)
	}
	if err := t.checkNoVariables(c.Name); err != nil {
		return nil, fmt.Errorf("delete namespace %q: %w", name, err)
	}
	if err := t.releaseVolumes(c.Name); err != nil {
		return nil, fmt.Errorf("delete namespace %q: %w", name, err)
	}
	t.removeInheritedImages(c.Name)
	t.removeImageOwner(c.Name)
	t.removeRegistryLogins(c.Name)
	t.removeStackSources(c.Name)
	t.revokeNamespaceAccess(t.next.Namespace(c.Name))
	defer t.updateListedClaims(t.next.listedFor(c.Name), nil)
	tableOf[Namespace](t.next).remove(t, c.Name)
	return Done{Index: t.index}, nil
}

// IsolatedByDefault returns Namespace.Isolated for a write that does not choose it.
func (s *Snapshot) IsolatedByDefault(name string) bool {
	if n := s.Namespace(name); n != nil {
		return n.Isolated
	}
	return s.meta.Level >= feature.ClosedNetworks
}

// ensureNamespace creates a namespace if it does not exist, since a job file may name any namespace. A previously
// deleted namespace gets its limits back.
func (t *tx) ensureNamespace(name string) { t.createNamespace(name, t.next.IsolatedByDefault(name)) }

func (t *tx) createNamespace(name string, isolated bool) {
	if t.next.meta.Level >= 3 && t.next.Namespace(name) == nil {
		n := Namespace{Name: name}
		if deleted := t.takeDeleted(name); deleted != nil {
			n = deleted.Namespace
			n.CreateIndex = 0
		}
		n.Isolated = n.Isolated || isolated
		if t.next.meta.Level >= feature.ShortNames {
			n.Origin, n.ShortNames = originUser, nil
		}
		tableOf[Namespace](t.next).put(t, &n)
	}
}

// adoptNamespaces creates the namespaces of existing jobs when the cluster reaches level 3.
func (t *tx) adoptNamespaces() {
	for j := range t.next.Jobs() {
		t.createNamespace(j.Namespace, false)
	}
}

// deletedNamespace is the tombstone of a deleted namespace that had limits. Jobs, variables and volumes normally create
// their namespace implicitly, which here would lift the limits for any user who still has access. From level 4 on.
type deletedNamespace struct{ Namespace }

func deletedNamespaceTable() tableSpec[deletedNamespace] {
	return tableSpec[deletedNamespace]{
		name: "deleted-namespaces", key: func(n *deletedNamespace) string { return n.Name },
		backup:  backupPlain,
		indexes: func(n *deletedNamespace) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
	}
}

// checkNotDeleted returns an error for a namespace that only PutNamespace may recreate or create.
func (s *Snapshot) checkNotDeleted(name string) error {
	if tableOf[deletedNamespace](s).get(name) == nil {
		return s.checkDistinctInDNS(name)
	}
	return fmt.Errorf("namespace %q was deleted; an operator can create it again with `drover namespace apply`: %w",
		name, ErrConflict)
}

// takeDeleted removes the tombstone of a deleted namespace and returns it, or nil.
func (t *tx) takeDeleted(name string) *deletedNamespace {
	n := tableOf[deletedNamespace](t.next).get(name)
	if n != nil {
		tableOf[deletedNamespace](t.next).remove(t, name)
	}
	return n
}

// checkNoVariables returns an error if the namespace has variables, which a later namespace of the same name would
// inherit.
func (t *tx) checkNoVariables(namespace string) error {
	if t.next.meta.Level < 4 {
		return nil
	}
	for range t.next.Variables(namespace, "") {
		return fmt.Errorf("the namespace has variables; purge them first, see `drover var list --namespace %s`: %w",
			namespace,
			ErrConflict)
	}
	return nil
}

// revokeNamespaceAccess removes the policies that are scoped to a deleted namespace, such as "developer@shop", from
// tokens, invitations and roles, so that they grant no access to a later namespace of the same name. Rows that are left
// without a policy or role are deleted. It also stores the namespace's tombstone.
func (t *tx) revokeNamespaceAccess(n *Namespace) {
	if t.next.meta.Level < 4 {
		return
	}
	losesIsolation := n.Isolated && t.next.meta.Level < feature.ClosedNetworks // afterwards, any new namespace has it
	if n.Capabilities != nil || n.NodePoolConfiguration != nil || n.Quota != "" || losesIsolation {
		row := deletedNamespace{*n}
		row.Ingress = nil
		row.CreateIndex = 0
		row.ModifyIndex = 0
		tableOf[deletedNamespace](t.next).put(t, &row)
	}
	dropScoped(t, n.Name, func(x *ACLToken) (*[]string, bool) { return &x.Policies, len(x.Roles) > 0 })
	dropScoped(t, n.Name, func(x *Invitation) (*[]string, bool) { return &x.Policies, false })
	dropScoped(t, n.Name, func(x *ACLRole) (*[]string, bool) { return &x.Policies, false })
}

// dropScoped removes the scoped policies from the rows of one table. policies returns a row's policies and whether to
// keep the row without any.
func dropScoped[T any](t *tx, namespace string, policies func(*T) (names *[]string, keep bool)) {
	scoped := func(policy string) bool { return strings.HasSuffix(policy, "@"+namespace) }
	all := tableOf[T](t.next)
	for _, old := range slices.Collect(all.all()) {
		row := *old
		names, keep := policies(&row)
		if !slices.ContainsFunc(*names, scoped) {
			continue
		}
		if *names = slices.DeleteFunc(slices.Clone(*names), scoped); len(*names) == 0 {
			*names = nil
		}
		if *names != nil || keep {
			all.put(t, &row)
		} else {
			all.remove(t, all.key(old))
		}
	}
}
