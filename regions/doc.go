// Package regions derives what servers, nodes and health checks share about paired regions: the exported ports, the
// failovers, the gateways and their problems. It also issues and verifies the certificates with which regions
// authenticate each other. It reads no clock and opens no connections. docs/internals/region-design.md has the design.
//
//	regionleader  exchanges the list of exported services with each peer
//	gateway       carries TCP connections between regions, in the process of network/edge
//
// The other parts are in these files:
//
//	rows        state/region*.go, state/job_multiregion.go
//	wire types  api/regions.go
//	handlers    apiserver/region*.go
//	commands    cmd/drover/internal/access (region), cmd/drover/internal/job/regions*.go
//	wiring      agent/server/region*.go, agent/peer_regions.go, network/netleader/regions.go, network/edge/regions.go
//
// `drover region pair` commits a state.PairRegion in both clusters. Each leader then long-polls the other's servers
// with package regionleader, and stores its gateways and ready ports in the state.Peer row. [Table] derives from those
// rows where each service may fail over to, and nodes receive that in the state.NetTable. When a service has no usable
// endpoint, the node opens a tunnel to a gateway of the other region, which connects it to an endpoint there.
package regions
