package entrypoint

import (
	"net/netip"
	"slices"
)

// Listener is an entry point with its networks parsed.
type Listener struct {
	EntryPoint
	addresses, allow []netip.Prefix
}

// Listeners maps each port to its entry points, the most restricted first. A connection gets the routes of every entry
// point that accepts it, in that order, except that those with the same restrictions count as one.
type Listeners map[int][]*Listener

// Listeners returns the entry points by port.
func (c *Config) Listeners() Listeners {
	out := Listeners{}
	for _, e := range c.All() {
		l := &Listener{EntryPoint: e}
		// With has validated the lists. One that does not parse matches nothing.
		l.addresses, _ = parseNetworks(e.Addresses)
		l.allow, _ = parseNetworks(e.Allow)
		for _, port := range e.Ports {
			out[port] = append(out[port], l)
		}
	}
	for _, all := range out {
		slices.SortStableFunc(all, func(a, b *Listener) int { return b.rank() - a.rank() })
	}
	return out
}

func (l *Listener) rank() (n int) {
	for _, narrows := range []bool{!l.BuiltIn, len(l.Addresses) > 0, len(l.Allow) > 0} {
		if narrows {
			n++
		}
	}
	return n
}

// ListensAt reports whether the entry point is served at an address of the node.
func (l *Listener) ListensAt(local netip.Addr) bool {
	return len(l.Addresses) == 0 || contains(l.addresses, local)
}

// Allows reports whether a client may use the entry point.
func (l *Listener) Allows(client netip.Addr) bool {
	return len(l.Allow) == 0 || contains(l.allow, client)
}

func contains(networks []netip.Prefix, ip netip.Addr) bool {
	ip = ip.WithZone("").Unmap()
	return slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(ip) })
}

// SameRestrictions reports whether two entry points accept the same clients at the same node addresses. Their routes
// compete by priority, as if they were on one entry point.
func (l *Listener) SameRestrictions(o *Listener) bool {
	return slices.Equal(l.addresses, o.addresses) && slices.Equal(l.allow, o.allow)
}

// FindRoute returns the priority of an entry point's route for a request with or without TLS, if it has one.
type FindRoute func(e *EntryPoint, secure bool) (priority int, found bool)

// Choose finds the entry point that handles an HTTP request, among those that accept its connection. If a route is
// chosen, it is the one from the last call of find. redirect is set if the request must be redirected to that entry
// point instead. on is nil if no entry point handles the request.
func (c *Config) Choose(accepting []*Listener, secure bool, find FindRoute) (on *Listener, redirect *EntryPoint) {
	var last *Listener
	best, matched := 0, false
	for _, l := range accepting {
		if matched && !l.SameRestrictions(on) {
			continue
		}
		last = l
		priority, found, to := c.try(l, secure, find)
		if found && (!matched || priority > best) {
			on, redirect = l, to
			best, matched = priority, true
		} else if to != nil && on == nil { // a redirect must not take the requests for other entry points
			on, redirect = l, to
		}
	}
	if matched && redirect == nil && last != on {
		find(&on.EntryPoint, secure)
	}
	return on, redirect
}

// try looks for a route on one entry point, and on the one to which it redirects the request, if any.
func (c *Config) try(l *Listener, secure bool, find FindRoute) (priority int, found bool, redirect *EntryPoint) {
	priority, found = find(&l.EntryPoint, secure)
	if l.Redirect == "" || secure {
		return priority, found, nil
	}
	redirect = c.Resolve(l.Redirect)
	if redirect != nil && !found {
		priority, found = find(redirect, true)
	}
	return priority, found && redirect != nil, redirect
}
