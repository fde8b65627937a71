// Package ports defines the default ports of an agent, for its configuration and for its clients.
package ports

// The default ports.
const (
	HTTP = 4646
	RPC  = 4647
	Serf = 4648
	// Gateway accepts traffic from other regions. It is not configurable.
	Gateway = 4649
)
