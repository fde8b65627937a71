package site

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Agent is a member of a cluster, or a machine that asks to be one.
type Agent struct {
	Location
	Name, PeerAddr string
	Server, Alive  bool
}

// Flags returns the flags that give an agent the location, whatever it remembers.
func (l Location) Flags() string {
	return "--site " + Name(l.Site) + " --public-address " + cmp.Or(l.PublicAddress, "none")
}

// Admit returns an error if the candidate and the other agents could not all reach each other.
func Admit(candidate Agent, others []Agent) error {
	var notPublic []string
	several := false
	for _, a := range others {
		several = several || a.Site != candidate.Site
		if a.Server && !a.Public() {
			notPublic = append(notPublic, a.Name)
		}
	}

	switch {
	case !several:
		return nil
	case candidate.Server && !candidate.Public():
		return fmt.Errorf("%s needs --public-address to be a server in a cluster with several sites; without one, "+
			"join it with --worker", candidate.Name)
	case len(notPublic) > 0:
		server := others[slices.IndexFunc(others, func(a Agent) bool { return a.Server })]
		return fmt.Errorf("a cluster with several sites needs public servers: restart %s with --public-address, or "+
			"use --site %s if this machine is in the same network", list(notPublic), Name(server.Site))
	}
	return nil
}

func list(names []string) string {
	const maxListed = 10

	slices.Sort(names)
	if len(names) <= maxListed {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListed], ", "), len(names)-maxListed)
}

// Route is a route of a machine that does not belong to the pod network.
type Route struct {
	To  netip.Prefix
	Via string // for messages, such as "link eth1"
}

// Conflicts reports whether the route competes with the pod network's range. A default route does not, nor do its two
// halves, with which VPN clients override it.
func (r Route) Conflicts(pods netip.Prefix) bool {
	return r.To.Bits() > 1 && r.To != pods && r.To.Overlaps(pods)
}
