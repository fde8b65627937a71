package auth

import (
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Confined reports whether r grants c in a namespace, but only for unprivileged jobs. That concerns the capabilities
// with which a caller chooses what a job runs. An autoscaler, which may do nothing but scale, has none of them.
func (r *Rights) Confined(c api.Capability, namespace string) bool {
	n := r.forNamespace(namespace)
	if n == nil || !n.granted[c] || n.granted[api.CapHostAccess] {
		return false
	}

	scalesAsSubmitter := c == api.CapScaleJob && n.granted[api.CapSubmitJob]
	return c == api.CapSubmitJob || c == api.CapDispatchJob || scalesAsSubmitter
}

// addHostAccess adds PolicyHostAccess to the sorted rules of the other policies. As a rule of its own, it would hide
// those that are less specific, and be hidden by the others. pattern is "*" or the name of a namespace.
func (r *Rights) addHostAccess(pattern string) {
	if n := r.forNamespace(pattern); pattern != "*" && n != nil && n.pattern != pattern {
		own := *n
		own.pattern, own.granted = pattern, maps.Clone(n.granted)
		r.namespaces = slices.Insert(r.namespaces, 0, own)
	}

	for _, n := range r.namespaces {
		if pattern == "*" || n.pattern == pattern {
			n.granted[api.CapHostAccess] = true
			n.granted.addImplied()
		}
	}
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

	granted := grantedBy(p, rule)
	for c := range granted {
		switch c {
		case state.AccessDeny, api.CapDeployContainers: // the latter only stands for other capabilities
			continue
		case api.CapScaleJob:
			if !granted[api.CapSubmitJob] { // the task would not be confined
				c = api.CapHostAccess
			}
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
