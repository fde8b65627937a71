// Package network gives each allocation of a node its own IP address, and configures the kernel to route traffic to it
// from other nodes, from the node's published ports and from service addresses. An allocation with its own address is
// called a pod. The package manages network namespaces, links, routes and nftables rules. It does not assign addresses
// (package state does), define services (the NetTable does) or run anything in a namespace.
//
// The desired kernel state is a function of the node's Config, the NetTable that the servers send, and the allocations
// passed to AddPod. Nothing else is stored. The kernel's state is reconciled at startup and every second, without
// disrupting established connections. It is read again after a netlink notification, and at least every 30 seconds.
// Conntrack binds each connection to one endpoint. The package balances unanswered attempts again, and resets the
// connections to lost allocations.
//
// The firewalls of other programs get rules that accept the traffic of pods (pass_rules.go), and their explicit denials
// are copied for published ports (denials.go).
//
//	netleader       derives the NetTable on servers; the leader also moves floating IPs and maintains relays
//	netnode         polls that table on a node, and passes it to this package and to the edge
//	edge            is the unprivileged process that serves DNS, and runs the ingress and the gateway of regions
//	tunnel          is the unprivileged process that encrypts the pod network if the kernel lacks WireGuard
//	portholder      binds the published ports, and is the unprivileged process that keeps them bound
//	daemon          starts and finds those three processes, which outlive the agent
//	nft             is a netlink client for nftables and conntrack
//	reach           decides which paths and routes a node probes, and which have failed
//	podprobe        tests the network from inside allocations, for `drover doctor`
//	hostports       finds the programs that listen on the machine's ports
//	sites           derives the status of sites, and chooses their relays
//	sites/sitelink  keeps agents in touch across sites, and calls back those without a public address
//
// The other parts are in these files:
//
//	rows        state/net_*.go, state/site
//	wire types  api/network.go, api/services.go, api/sites.go, api/peer_network.go, api/peer_sites.go
//	handlers    apiserver/network.go, apiserver/services.go, apiserver/sites.go, apiserver/peer_sites.go
//	commands    cmd/drover/internal/service, cmd/drover/internal/node (site)
//	wiring      agent/server/network.go, agent/node/network.go, agent/node/nettable.go, agent/site*.go
//
// When an allocation starts, netnode calls [Network.AddPod]. Once it is ready, netleader lists it as an endpoint of its
// service, and every node receives the change in its next poll. A caller resolves the service's name at its node's
// edge, and the kernel translates the service's address to that of an endpoint.
package network
