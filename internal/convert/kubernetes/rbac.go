package kubernetes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/suggest"
)

func (w *workload) accountName() dnsName {
	return cmp.Or(w.pod.ServiceAccountName, w.pod.ServiceAccount, "default")
}

// account returns the workload's service account, which is empty if the input lacks it.
func (c *converter) account(w *workload) *serviceAccount {
	return cmp.Or(refer[serviceAccount](c, w, "ServiceAccount", w.accountName()), &serviceAccount{})
}

// checkServiceAccounts refuses the workloads that are meant to call the Kubernetes API.
func (c *converter) checkServiceAccounts() {
	bindings := map[string]*object{} // by the name of a user or group
	for _, kind := range []string{"RoleBinding", "ClusterRoleBinding"} {
		for o, binding := range each[roleBinding](c, kind) {
			if !c.grantsAccess(binding) {
				continue
			}

			for _, s := range binding.Subjects {
				if s.Kind == "ServiceAccount" {
					s.Name = "system:serviceaccount:" + cmp.Or(s.Namespace, o.namespace, c.in.Namespace) + ":" + s.Name
				}
				bindings[s.Name] = o
			}
		}
	}

	for _, w := range c.workloads {
		binding := cmp.Or(bindings["system:serviceaccount:"+w.namespace+":"+string(w.accountName())],
			bindings["system:serviceaccounts:"+w.namespace], bindings["system:serviceaccounts"])
		mounted := valueOr(cmp.Or(w.pod.AutomountServiceAccountToken, c.account(w).AutomountServiceAccountToken), true)
		if binding == nil || !mounted {
			continue
		}

		c.fail(w.pod.field("serviceAccountName"),
			fmt.Sprintf("%s gives the service account %s access to the Kubernetes API, which Drover does not have",
				binding, w.accountName()),
			"if the workload runs without it, set automountServiceAccountToken: false or add --skip "+
				suggest.Quote(binding.String())+"; otherwise "+w.skipHint())
	}
}

// grantsAccess reports whether a binding's role has rules. A role that is not in the input, such as view, has some.
func (c *converter) grantsAccess(binding *roleBinding) bool {
	key := objectKey{kind: "ClusterRole", name: binding.RoleRef.Name}
	if binding.RoleRef.Kind == "Role" {
		key.kind, key.namespace = "Role", binding.object.namespace
	}

	r := find[role](c, key.kind, key.namespace, dnsName(key.name))
	if r == nil {
		return !c.omitted[key]
	}

	callsAPI := func(rule policyRule) bool { return !slices.Equal(rule.Verbs, []string{"use"}) }
	return slices.ContainsFunc(r.Rules, callsAPI) || !isEmpty(r.field("aggregationRule").node)
}
