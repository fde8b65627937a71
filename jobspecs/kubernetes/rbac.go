package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
)

func (w *workload) accountName() dnsName {
	return cmp.Or(w.pod.ServiceAccountName, w.pod.ServiceAccount, "default")
}

// account returns the workload's service account, which is empty if the input lacks it.
func (c *converter) account(w *workload) *serviceAccount {
	return cmp.Or(refer[serviceAccount](c, w, "ServiceAccount", w.accountName()), &serviceAccount{})
}

// grantee identifies the service accounts of a binding's subject. An empty field matches all.
type grantee struct{ namespace, name string }

// writtenNamespace returns "" for an object that gets its namespace when it is applied.
func (o *object) writtenNamespace() string { return textAt(o.root.node, "metadata", "namespace") }

// parseGrantee parses the name of a user or a group.
func parseGrantee(subject string) (g grantee, ok bool) {
	parts := append(strings.SplitN(subject, ":", 4), "", "", "")
	isAccount := parts[1] == "serviceaccount" && parts[3] != ""
	return grantee{parts[2], parts[3]}, parts[0] == "system" && (isAccount || parts[1] == "serviceaccounts")
}

// apiBindings returns the bindings that give access to the API. Manifests often name their namespace only where they
// must, so a subject that matches no workload is also listed in unmatched, by the name of its account.
func (c *converter) apiBindings() (exact map[grantee]*object, unmatched map[string]*object) {
	inUse := map[grantee]bool{}
	for _, w := range c.workloads {
		inUse[grantee{w.namespace, string(w.accountName())}], inUse[grantee{w.namespace, ""}] = true, true
	}

	exact, unmatched = map[grantee]*object{}, map[string]*object{}
	for _, kind := range []string{"RoleBinding", "ClusterRoleBinding"} {
		for o, binding := range each[roleBinding](c, kind) {
			if !c.grantsAccess(binding) {
				continue
			}

			for _, s := range binding.Subjects {
				if s.Kind == "ServiceAccount" {
					s.Name = "system:serviceaccount:" + cmp.Or(s.Namespace, o.namespace, c.in.Namespace) + ":" + s.Name
				}
				g, ok := parseGrantee(s.Name)
				if !ok {
					continue
				}

				exact[g] = o
				if inUse[g] {
					continue
				}

				unmatched[g.name] = o
				if s.Kind == "ServiceAccount" && s.Namespace+o.writtenNamespace() == "" {
					exact[grantee{name: g.name}] = o
				}
			}
		}
	}
	return exact, unmatched
}

// checkServiceAccounts refuses the workloads that are meant to call the Kubernetes API.
func (c *converter) checkServiceAccounts() {
	exact, unmatched := c.apiBindings()
	for _, w := range c.workloads {
		name := string(w.accountName())
		binding := cmp.Or(exact[grantee{w.namespace, name}], exact[grantee{w.namespace, ""}],
			exact[grantee{name: name}], exact[grantee{}])
		if w.writtenNamespace() == "" {
			binding = cmp.Or(binding, unmatched[name], unmatched[""])
		}

		mounted := valueOr(cmp.Or(w.pod.AutomountServiceAccountToken, c.account(w).AutomountServiceAccountToken), true)
		if binding == nil || !mounted {
			continue
		}

		c.fail(w.pod.field("serviceAccountName"),
			fmt.Sprintf("%s gives the service account %s access to the Kubernetes API, which Drover does not have",
				binding, w.accountName()),
			"if the workload runs without it, set automountServiceAccountToken: false or add --skip "+
				wording.ShellQuote(binding.String())+"; otherwise "+w.skipHint())
	}
}

// grantsAccess reports whether a binding's role has rules. A role that is not in the input, such as view, has some.
func (c *converter) grantsAccess(binding *roleBinding) bool {
	key := objectKey{kind: "ClusterRole", name: binding.RoleRef.Name}
	if binding.RoleRef.Kind == "Role" {
		key.kind, key.namespace = "Role", binding.object.namespace
	}

	local := c.objects[objectKey{"Role", c.in.Namespace, key.name}]
	if key.kind == "Role" && c.objects[key] == nil && local != nil && local.writtenNamespace() == "" {
		key = local.objectKey
	}

	r := find[role](c, key.kind, key.namespace, dnsName(key.name))
	if r == nil {
		return !c.omitted[key]
	}

	callsAPI := func(rule policyRule) bool { return !slices.Equal(rule.Verbs, []string{"use"}) }
	return slices.ContainsFunc(r.Rules, callsAPI) || !isEmpty(r.field("aggregationRule").node)
}
