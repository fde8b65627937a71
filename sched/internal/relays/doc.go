// Package relays chooses the nodes that forward pod traffic between the outbound-only nodes of different sites.
//
// Both sites must use the same relay, and a node whose agent is down cannot follow a change. A relay is therefore
// replaced only when it stops working or loses its approval.
package relays
