package state

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/rule"
)

// HostOwners says which namespaces get the requests for a host. It follows from a snapshot and is never changed. With
// nil, every host is free.
type HostOwners struct {
	// Namespaces, ascending, by host name or wildcard. What is listed comes first, then the more specific name.
	Listed  map[string][]string `json:",omitempty"`
	Claimed map[string][]string `json:",omitempty"`

	OldNames map[string]bool      `json:",omitempty"` // those of Claimed that are from before level 4
	OldRules map[string][]OldRule `json:",omitempty"` // by namespace
	Digest   uint64               // 0 if all of the above are empty
}

// OldRule is a route from before level 4 that matches hosts which it does not name. As long as its rule and priority
// stay the same, it keeps getting requests for the hosts that other namespaces had then.
type OldRule struct {
	Rule     string
	Priority int
}

// HostOwner is who one host belongs to.
type HostOwner struct {
	Namespaces []string // none: it is free
	oldRules   map[string][]OldRule
}

// Of returns the owner of a host name as rule.Host or rule.RequestHost write it, or of a wildcard.
func (o *HostOwners) Of(host string) HostOwner {
	if o == nil || len(o.Listed) == 0 && len(o.Claimed) == 0 {
		return HostOwner{}
	}
	if len(o.Listed) == 0 && o.Claimed[host] != nil {
		return o.claimed(host)
	}
	names := rule.Covering(host)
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

// Admits reports whether a route of a namespace may get requests for the host.
func (o HostOwner) Admits(namespace string, r *Route) bool {
	return o.Allows(namespace) || slices.Contains(o.oldRules[namespace], OldRule{r.Rule, r.Priority})
}

// HostOwnersIndex is the Raft index at which HostOwners last changed, or a later one.
func (s *Snapshot) HostOwnersIndex() uint64 {
	return max(changedAt[ingressClaim](s), changedAt[Namespace](s), changedAt[Certificate](s))
}

// HostOwners returns who all host names and ingress ports belong to.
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
		digest := newSum()
		_ = json.NewEncoder(digest).Encode(o) // never fails
		o.Digest = digest.Sum64()
	}
	return o
}

// addOwner is called in order of the namespaces.
func addOwner(owners map[string][]string, name, namespace string) {
	if all := owners[name]; len(all) == 0 || all[len(all)-1] != namespace {
		owners[name] = append(all, namespace)
	}
}

// ownersOf is HostOwners as far as it concerns some names. active leaves out the stopped jobs of other namespaces.
func (s *Snapshot) ownersOf(namespace string, names []string) (all, active *HostOwners) {
	listed, concerned := s.listed(), map[string]bool{}
	all = &HostOwners{Listed: listed, Claimed: map[string][]string{}}
	active = &HostOwners{Listed: listed, Claimed: map[string][]string{}}
	for _, name := range names {
		for _, covering := range rule.Covering(name) {
			concerned[covering] = true
		}
	}
	for c := range tableOf[ingressClaim](s).all() {
		for _, name := range c.Names {
			if !concerned[name] {
				continue
			}
			addOwner(all.Claimed, name, c.Namespace)
			if c.Namespace == namespace || s.active(c) {
				addOwner(active.Claimed, name, c.Namespace)
			}
		}
	}
	return all, active
}

// listed are the namespaces by what operators have listed for them. The API's host names belong to no namespace.
func (s *Snapshot) listed() map[string][]string {
	out := map[string][]string{}
	for n := range tableOf[Namespace](s).all() {
		if n.Ingress == nil {
			continue
		}
		for _, host := range n.Ingress.Hosts {
			if name, err := rule.Host(host); err == nil {
				if strings.HasPrefix(name, "*.") {
					name = "*" + name // at any depth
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
