package auth

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func isVolumeCapability(c api.Capability) bool {
	return c == api.CapVolumeRead || c == api.CapVolumeWrite
}

// volumesIn reports whether r grants a volume capability in a namespace, either through the namespace rule or through
// the volume block. The volume block applies to namespaces whose jobs r may see, or to all namespaces if r has no
// namespace rules.
func (r *Rights) volumesIn(c api.Capability, namespace string) bool {
	if namespace == "" || len(r.namespaces) == 0 {
		return r.cluster[c]
	}
	n := r.forNamespace(namespace)
	return n != nil && (n.allows(c) || r.cluster[c] && (n.allows(api.CapListJobs) || n.allows(api.CapReadJob)))
}

// ManagesVolumes reports whether r covers all volumes of the cluster, including those without an owner.
func (r *Rights) ManagesVolumes() bool {
	return r.all || r.cluster[api.CapVolumeWrite] && (len(r.namespaces) == 0 || r.Everywhere(api.CapListJobs))
}

// addMount adds a host_volume rule to those of the same pattern. Deny wins over write, and write over read.
func (r *Rights) addMount(rule state.HostVolumeRule) {
	rank := []string{state.AccessRead, state.AccessWrite, state.AccessDeny}
	i := slices.IndexFunc(r.mounts, func(m state.HostVolumeRule) bool { return m.Name == rule.Name })
	if i < 0 {
		r.mounts = append(r.mounts, rule)
	} else if slices.Index(rank, rule.Access) > slices.Index(rank, r.mounts[i].Access) {
		r.mounts[i] = rule
	}
}

// Mount evaluates the host_volume rules for a mount. If no rule matches, ownership alone decides: allowed is true and
// granted is false.
func (r *Rights) Mount(use state.VolumeUse) (allowed, granted bool) {
	for _, rule := range r.mounts {
		permits := rule.Access == state.AccessWrite || rule.Access == state.AccessRead && use.ReadOnly
		switch {
		case state.MatchesPattern(rule.Name, use.Name): // for a dynamic name, the rule covers every possible value
			return permits, permits
		case use.Dynamic && !permits && mayOverlap(rule.Name, use.Name):
			return false, false
		}
	}
	return true, false
}

// MountChecks reports which checks apply to the volumes of a namespace. With restricts, Mount must allow each mount of
// any volume. With needsGrant, it must grant each mount of a host volume, as in Nomad.
func (r *Rights) MountChecks(namespace string) (restricts, needsGrant bool) {
	n := r.forNamespace(namespace)
	needsGrant = r.nomad && (n == nil || !n.mountsUnlisted)
	return r.droverMounts || !needsGrant, needsGrant
}

// mayOverlap reports whether some string could match both patterns. b must contain a *.
func mayOverlap(a, b string) bool {
	if !strings.Contains(a, "*") {
		return state.MatchesPattern(b, a)
	}
	head := func(p string) string { return p[:strings.Index(p, "*")] }
	tail := func(p string) string { return p[strings.LastIndex(p, "*")+1:] }
	return (strings.HasPrefix(head(a), head(b)) || strings.HasPrefix(head(b), head(a))) &&
		(strings.HasSuffix(tail(a), tail(b)) || strings.HasSuffix(tail(b), tail(a)))
}
