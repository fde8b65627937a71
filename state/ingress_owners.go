package state

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/rule"
)

// HostOwners maps hosts to the namespaces that receive their requests. It is derived from a snapshot and is immutable.
// A nil HostOwners treats every host as free.
type HostOwners struct {
	// Listed and Claimed map host names and wildcards to sorted namespaces. Listed takes precedence over Claimed;
	// within each, the more specific name wins.
	Listed  map[string][]string `json:",omitempty"`
	Claimed map[string][]string `json:",omitempty"`

	OldNames map[string]bool      `json:",omitempty"` // names in Claimed that predate level 4
	OldRules map[string][]OldRule `json:",omitempty"` // by namespace
	Digest   uint64               // 0 if all other fields are empty

	// Stopped is set only in a NetTable, sorted by job. Level 6 agents ignore it.
	Stopped []StoppedRoute `json:",omitempty"`
}

// OldRule is a route from before level 4 that matches hosts without naming them. As long as its rule and priority are
// unchanged, it keeps receiving requests for the hosts that other namespaces had at that time.
type OldRule struct {
	Rule     string
	Priority int
}

// HostOwner describes the ownership of one host.
type HostOwner struct {
	Namespaces []string // empty if the host is free
	oldRules   map[string][]OldRule
}

// Of returns the owner of a wildcard, or of a host name that was normalized by rule.Host or rule.RequestHost.
func (o *HostOwners) Of(host string) HostOwner {
	if o == nil || len(o.Listed) == 0 && len(o.Claimed) == 0 {
		return HostOwner{}
	}
	if len(o.Listed) == 0 && o.Claimed[host] != nil {
		return o.claimed(host)
	}
	names := rule.CoveringWildcards(host)
	for _, name := range names {
		if all := o.Listed[name]; all != nil {
			return HostOwner{Namespaces: all}
		}
	}
	for _, name := range names {
		if o.Claimed[name] != nil {
			return o.claimed(name)
		}
	}
	return HostOwner{}
}

func (o *HostOwners) claimed(name string) HostOwner {
	owner := HostOwner{Namespaces: o.Claimed[name]}
	if o.OldNames[name] {
		owner.oldRules = o.OldRules
	}
	return owner
}

// Allows reports whether the host is free or belongs to the namespace.
func (o HostOwner) Allows(namespace string) bool {
	return len(o.Namespaces) == 0 || slices.Contains(o.Namespaces, namespace)
}

// Admits reports whether a route of a namespace may receive requests for the host.
func (o HostOwner) Admits(namespace string, r *Route) bool {
	return o.Allows(namespace) || slices.Contains(o.oldRules[namespace], OldRule{r.Rule, r.Priority})
}

// HostOwnersIndex returns a Raft index at or after the last change to HostOwners.
func (s *Snapshot) HostOwnersIndex() uint64 {
	return max(changedAt[ingressClaim](s), changedAt[Namespace](s), changedAt[Certificate](s))
}

// HostOwners returns the owners of all host names and ingress ports.
func (s *Snapshot) HostOwners() *HostOwners {
	o := &HostOwners{Listed: s.listed(), Claimed: map[string][]string{}, OldNames: map[string]bool{},
		OldRules: map[string][]OldRule{}}
	for c := range tableOf[ingressClaim](s).all() {
		for _, name := range c.Names {
			addOwner(o.Claimed, name, c.Namespace)
		}
		for _, name := range c.OldNames {
			o.OldNames[name] = true
		}
		if len(c.OldRules) > 0 {
			o.OldRules[c.Namespace] = append(o.OldRules[c.Namespace], c.OldRules...)
		}
	}
	if len(o.OldRules) == 0 {
		o.OldNames = nil
	}
	if len(o.Listed) > 0 || len(o.Claimed) > 0 || len(o.OldRules) > 0 {
		digest := newHasher()
		_ = json.NewEncoder(digest).Encode(o) // never fails
		o.Digest = digest.Sum64()
	}
	return o
}

// addOwner adds namespace to the owners of name. Calls must be ordered by namespace.
func addOwner(owners map[string][]string, name, namespace string) {
	if all := owners[name]; len(all) == 0 || all[len(all)-1] != namespace {
		owners[name] = append(all, namespace)
	}
}

// ownersOf returns the part of HostOwners that concerns the given names. active omits the stopped jobs of other
// namespaces.
func (s *Snapshot) ownersOf(namespace string, names []string) (all, active *HostOwners) {
	listed, concerned := s.listed(), map[string]bool{}
	all = &HostOwners{Listed: listed, Claimed: map[string][]string{}}
	active = &HostOwners{Listed: listed, Claimed: map[string][]string{}}
	for _, name := range names {
		for _, covering := range rule.CoveringWildcards(name) {
			concerned[covering] = true
		}
	}
	for c := range tableOf[ingressClaim](s).candidates(sortedKeys(concerned)...) {
		for _, name := range c.Names {
			if !concerned[name] {
				continue
			}
			addOwner(all.Claimed, name, c.Namespace)
			if c.Namespace == namespace || s.claimActive(c) {
				addOwner(active.Claimed, name, c.Namespace)
			}
		}
	}
	return all, active
}

// listed maps the hosts and ports that operators have assigned to their namespaces. The API's host names map to
// apiOwner.
func (s *Snapshot) listed() map[string][]string {
	out := map[string][]string{}
	for n := range tableOf[Namespace](s).all() {
		if n.Ingress == nil {
			continue
		}
		for _, host := range n.Ingress.Hosts {
			if name, err := rule.ParseHost(host); err == nil {
				if strings.HasPrefix(name, "*.") {
					name = "*" + name // match subdomains at any depth
				}
				addOwner(out, name, n.Name)
			}
		}
		for _, port := range n.Ingress.Ports {
			addOwner(out, portName(port), n.Name)
		}
	}
	for _, c := range s.APICertificates() {
		out[c.Host] = []string{apiOwner}
	}
	return out
}

func (s *Snapshot) listedFor(namespace string) *NamespaceIngress {
	if n := tableOf[Namespace](s).get(namespace); n != nil {
		return n.Ingress
	}
	return nil
}

// OfPort returns the owner of a port of the nodes.
func (o *HostOwners) OfPort(port int) HostOwner { return o.Of(portName(port)) }
