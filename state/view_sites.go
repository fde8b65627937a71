package state

import "time"

// SiteMap describes the sites of a cluster, as seen by one server.
type SiteMap struct {
	Server string     // name of that server
	Sites  []Site     // sorted by name
	Paths  []SitePath // one for each pair of sites that have a pod network, sorted by their names
}

// Site is a set of nodes that reach each other at their own addresses. The counts include dedicated servers.
type Site struct {
	Name        string
	Status      SiteStatus
	Nodes       int
	Ready       int
	Public      int // nodes that have a public address
	Voters      int
	HoldsQuorum bool          // the site has a majority of the voters
	RoundTrip   time.Duration `json:",omitempty"` // median between the server and the ready nodes; 0 if unknown
}

// SiteStatus summarizes the nodes of a site and its paths.
type SiteStatus string

// Statuses of a Site.
const (
	SiteReady       SiteStatus = "ready"
	SiteDegraded    SiteStatus = "degraded"    // a node is not ready, or a path to a reachable site has a fault
	SiteUnreachable SiteStatus = "unreachable" // no node is ready
)

// SitePath describes how pod traffic travels between two sites.
type SitePath struct {
	A, B   string // names of the sites; A < B
	Status SitePathStatus
	Fault  SitePathFault `json:",omitempty"` // set if the status is SitePathFailing or SitePathNone
	// Relay and RelayID identify the node that forwards traffic between the sites' outbound-only nodes.
	Relay   string `json:",omitempty"`
	RelayID string `json:",omitempty"`
}

// SitePathStatus is the worst status of the paths between the nodes of two sites.
type SitePathStatus string

// Statuses of a SitePath.
const (
	SitePathDirect  SitePathStatus = "direct"
	SitePathRelayed SitePathStatus = "relayed"
	SitePathFailing SitePathStatus = "failing"
	SitePathNone    SitePathStatus = "none"
)

// SitePathFault is the reason why a path carries no traffic.
type SitePathFault string

// Faults of a SitePath.
const (
	SitePathUnreachable SitePathFault = "site_unreachable"
	SitePathNoWireGuard SitePathFault = "no_wireguard"
	SitePathNoRelay     SitePathFault = "no_relay"
	SitePathRelayDown   SitePathFault = "relay_down"
	SitePathPacketLoss  SitePathFault = "packet_loss"
)
