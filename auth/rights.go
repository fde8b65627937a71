package auth

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// Rights are the permissions of a caller. The zero value grants only api.CapStatus.
type Rights struct {
	all        bool
	cluster    capabilities
	namespaces []namespaceRights      // one per pattern, most specific first
	mounts     []state.HostVolumeRule // one per pattern, most specific first
	variables  state.VariableRules
	implicit   implicitRights

	noImages     bool // a policy denies access to images
	nomad        bool // a policy has Nomad's semantics
	droverMounts bool // a policy with Drover's semantics has host_volume rules
	pipeline     bool // a policy is state.PolicyCI, for all namespaces or for one
}

type capabilities map[api.Capability]bool

// namespaceRights are the permissions in the namespaces that match a pattern.
type namespaceRights struct {
	pattern        string
	granted        capabilities
	denied         bool
	mountsUnlisted bool // a policy with Drover's semantics allows submitting jobs
}

// AllRights returns rights that grant every permission.
func AllRights() *Rights { return &Rights{all: true} }

// IsPipeline reports whether the rights were granted to a CI pipeline.
func (r *Rights) IsPipeline() bool { return r.pipeline }

// RightsOf returns the rights that policies grant together.
func RightsOf(policies ...*state.ACLPolicy) *Rights { return compile(slices.Values(policies)) }

// All reports whether r grants every permission.
func (r *Rights) All() bool { return r.all }

// Allows reports whether r grants c in the namespace. Cluster-wide capabilities do not need a namespace.
func (r *Rights) Allows(c api.Capability, namespace string) bool {
	if !r.all && isVolumeCapability(c) {
		return r.volumesIn(c, namespace)
	}
	if r.all || c == api.CapStatus || r.cluster[c] {
		return true
	}
	if c == api.CapVariables {
		return r.implicitIn(namespace) || r.variables.AllowsSome(namespace)
	}
	n := r.forNamespace(namespace)
	return n != nil && n.allows(c)
}

// DeniesImages reports whether a policy denies access to images, which includes those of the caller's namespaces.
func (r *Rights) DeniesImages() bool { return r.noImages }

// Somewhere reports whether r grants c in at least one possible namespace.
func (r *Rights) Somewhere(c api.Capability) bool {
	return r.Allows(c, "") || r.Allows(c, r.implicit.namespace) ||
		slices.ContainsFunc(r.namespaces, func(n namespaceRights) bool { return n.allows(c) })
}

// Everywhere reports whether r grants c in every possible namespace.
func (r *Rights) Everywhere(c api.Capability) bool {
	if r.all || r.cluster[c] {
		return true
	}
	for i := range r.namespaces {
		if n := &r.namespaces[i]; !n.allows(c) {
			return false
		} else if n.pattern == "*" {
			return true
		}
	}
	return false
}

// Variable reports whether r allows an operation on a variable. op is one of the capabilities of state.VariableRule.
func (r *Rights) Variable(namespace, path, op string) bool {
	return r.all || r.implicitVariable(namespace, path, op) || r.variables.Allows(namespace, path, op)
}

// DeniesVariable reports whether a rule denies a variable, as opposed to no rule granting it.
func (r *Rights) DeniesVariable(namespace, path string) bool {
	return !r.all && r.variables.Denies(namespace, path)
}

// forNamespace returns the permissions that apply in a namespace, or nil.
func (r *Rights) forNamespace(namespace string) *namespaceRights {
	for i := range r.namespaces {
		if state.MatchesPattern(r.namespaces[i].pattern, namespace) {
			return &r.namespaces[i]
		}
	}
	return nil
}

func (n *namespaceRights) allows(c api.Capability) bool {
	return !n.denied && n.granted[c]
}

// compile merges policies into Rights.
func compile(policies iter.Seq[*state.ACLPolicy]) *Rights {
	r := &Rights{cluster: capabilities{}}
	denied := capabilities{}
	var hostAccess []string // the patterns of PolicyHostAccess
	for p := range policies {
		if p.Name == PolicyManagement {
			return AllRights()
		}
		unscoped, _, _ := strings.Cut(p.Name, "@")
		r.pipeline = r.pipeline || unscoped == state.PolicyCI

		p = p.WithNodeExec()
		for _, area := range areas(p) {
			for c, needs := range area.required {
				switch {
				case area.access == state.AccessDeny:
					denied[c] = true
				case area.access == state.AccessWrite, area.access == needs:
					r.cluster[c] = true
				}
			}
		}
		if unscoped == PolicyHostAccess && p.CreateIndex == 0 { // a stored policy may have the name too
			hostAccess = append(hostAccess, p.Namespaces[0].Name)
			continue
		}
		for i := range p.Namespaces {
			r.add(p, &p.Namespaces[i])
		}
		p.AddVariableRules(&r.variables)
		if p.Semantics == state.SemanticsNomad {
			r.nomad = true
		} else if len(p.HostVolumes) > 0 {
			r.droverMounts = true
		}
		for _, rule := range p.HostVolumes {
			r.addMount(rule)
		}
	}
	r.noImages = denied[api.CapImageWrite]
	for c := range denied {
		delete(r.cluster, c)
		for _, n := range r.namespaces {
			delete(n.granted, c)
		}
	}

	order := state.ComparePatterns
	if r.nomad {
		order = state.ComparePatternsAsNomad
	}
	slices.SortFunc(r.mounts, func(a, b state.HostVolumeRule) int { return order(a.Name, b.Name) })
	slices.SortFunc(r.namespaces, func(a, b namespaceRights) int { return order(a.pattern, b.pattern) })
	for _, pattern := range hostAccess {
		r.addHostAccess(pattern)
	}
	return r
}

// add merges a rule with earlier rules for the same pattern.
func (r *Rights) add(p *state.ACLPolicy, rule *state.NamespaceRule) {
	i := slices.IndexFunc(r.namespaces, func(n namespaceRights) bool { return n.pattern == rule.Name })
	if i < 0 {
		i = len(r.namespaces)
		r.namespaces = append(r.namespaces, namespaceRights{pattern: rule.Name, granted: capabilities{}})
	}
	n := &r.namespaces[i]
	n.denied = n.denied || rule.Access == state.AccessDeny || slices.Contains(rule.Capabilities, state.AccessDeny)

	granted := grantedBy(p, rule)
	maps.Copy(n.granted, granted)
	if granted[api.CapSubmitJob] && p.Semantics != state.SemanticsNomad {
		n.mountsUnlisted = true
	}
}

// grantedBy returns the capabilities that a rule of a policy names or implies.
func grantedBy(p *state.ACLPolicy, rule *state.NamespaceRule) capabilities {
	nomad := p.Semantics == state.SemanticsNomad
	byAccess := capabilitiesByAccess()[rule.Access]
	if nomad && rule.Access == state.AccessScale {
		byAccess = []api.Capability{api.CapReadJob, api.CapScaleJob}
	}

	granted := capabilities{}
	for _, c := range byAccess {
		granted[c] = true
	}
	for _, capability := range rule.Capabilities {
		granted[api.Capability(capability)] = true
	}

	granted.addImplied()
	if granted[api.CapReadJob] && showsWholeJobs(p) {
		granted[api.CapReadPasswords] = true
	}
	if granted[api.CapReadFS] && (nomad || p.WrittenAtLevel >= feature.LogsWithFiles) {
		granted[api.CapReadLogs] = true
	}
	for _, v := range rule.Variables {
		if !slices.Contains(v.Capabilities, state.VariableDeny) {
			granted[api.CapVariables] = true
		}
	}
	return granted
}

// addImplied adds the capabilities that others include.
func (granted capabilities) addImplied() {
	if granted[api.CapDeployContainers] {
		granted[api.CapSubmitJob], granted[api.CapDispatchJob] = true, true
	}
	if granted[api.CapSubmitJob] {
		granted[api.CapScaleJob], granted[api.CapParseJob] = true, true
	}
	if granted[api.CapHostAccess] {
		granted[api.CapAllocNodeExec] = true
	}
	if granted[api.CapCSIListVolume] || granted[api.CapCSIReadVolume] || granted[api.CapCSIWriteVolume] {
		granted[api.CapVolumeRead] = true
	}
	if granted[api.CapCSIWriteVolume] {
		granted[api.CapVolumeWrite] = true
	}
}

// NamespacePatterns returns the names and patterns of the namespaces in which r grants anything, most specific first.
// It returns none if r grants every permission.
func (r *Rights) NamespacePatterns() (patterns []string) {
	for i := range r.namespaces {
		if n := &r.namespaces[i]; !n.denied {
			patterns = append(patterns, n.pattern)
		}
	}
	return patterns
}
