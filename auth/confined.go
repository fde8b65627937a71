package auth

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Confined reports whether r grants c in a namespace only through api.CapDeployContainers.
func (r *Rights) Confined(c api.Capability, namespace string) bool {
	n := r.forNamespace(namespace)
	return n != nil && n.confines(c)
}

func (n *namespaceRights) confines(c api.Capability) bool {
	changesJobs := c == api.CapSubmitJob || c == api.CapScaleJob || c == api.CapDispatchJob
	return changesJobs && n.granted[api.CapDeployContainers] && !n.granted[c]
}

// Includes reports whether a caller with r gains no permission from running a task to which p is attached.
func (r *Rights) Includes(p *state.ACLPolicy) bool {
	for c := range RightsOf(p).cluster {
		if !r.Allows(c, "") {
			return false
		}
	}

	grantsMount := func(rule state.HostVolumeRule) bool { return rule.Access != state.AccessDeny }
	exceeds := func(rule state.NamespaceRule) bool { return !r.includesRule(p, &rule) }
	return !slices.ContainsFunc(p.HostVolumes, grantsMount) && !slices.ContainsFunc(p.Namespaces, exceeds)
}

func (r *Rights) includesRule(p *state.ACLPolicy, rule *state.NamespaceRule) bool {
	for _, v := range rule.Variables {
		if slices.Contains(v.Capabilities, state.VariableWrite) ||
			slices.Contains(v.Capabilities, state.VariableDestroy) {
			return false
		}
	}

	for c := range grantedBy(p, rule) {
		switch c {
		case state.AccessDeny:
			continue
		case api.CapSubmitJob, api.CapScaleJob, api.CapDispatchJob: // the task would not be confined
			return false
		case api.CapVariables: // any job can read those of its namespace
			c = api.CapSubmitJob
		}

		inNamespace := !strings.Contains(rule.Name, "*") && r.Allows(c, rule.Name)
		if !inNamespace && !r.Everywhere(c) {
			return false
		}
	}
	return true
}
