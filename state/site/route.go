package site

import "net/netip"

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
