package state

import (
	"fmt"
	"slices"
	"strings"
)

// deletedNamespace is a deleted namespace that had limits. A job, a variable or a volume creates any other namespace
// that it names; here that would lift the limits for whoever still has access. From level 4 on.
type deletedNamespace struct{ Namespace }

func deletedNamespaceTable() kind[deletedNamespace] {
	return kind[deletedNamespace]{
		name: "deleted-namespaces", key: func(n *deletedNamespace) string { return n.Name },
		indexes: func(n *deletedNamespace) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
	}
}

// checkNotDeleted refuses a namespace that only PutNamespace may create again.
func (s *Snapshot) checkNotDeleted(name string) error {
	if tableOf[deletedNamespace](s).get(name) == nil {
		return nil
	}
	return fmt.Errorf("namespace %q was deleted; an operator can create it again with `drover namespace apply`: %w",
		name, ErrConflict)
}

// takeDeleted removes the record of a deleted namespace and returns it, or nil.
func (t *tx) takeDeleted(name string) *deletedNamespace {
	n := tableOf[deletedNamespace](t.next).get(name)
	if n != nil {
		tableOf[deletedNamespace](t.next).remove(t, name)
	}
	return n
}

// checkNoVariables refuses to leave variables to a later namespace of the same name.
func (t *tx) checkNoVariables(namespace string) error {
	if t.next.meta.Level < 4 {
		return nil
	}
	for range t.next.Variables(namespace, "") {
		return fmt.Errorf("it has variables; purge them first, see `drover var list --namespace %s`: %w", namespace,
			ErrConflict)
	}
	return nil
}

// endAccess removes the policies that are limited to a deleted namespace, such as "developer@shop", from tokens,
// invitations and roles, so that they give no access to a later namespace of the same name. Whatever is left without a
// policy or role is removed.
func (t *tx) endAccess(n *Namespace) {
	if t.next.meta.Level < 4 {
		return
	}
	if n.Capabilities != nil || n.NodePoolConfiguration != nil || n.Quota != "" {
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

// dropScoped is endAccess for one table. policies also reports whether the row is of use without any.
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
