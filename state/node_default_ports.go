package state

// The default ports of an agent.
const (
	DefaultHTTPPort = 4646
	DefaultRPCPort  = 4647
	DefaultSerfPort = 4648
	// DefaultGatewayPort accepts traffic from other regions. It is not configurable.
	DefaultGatewayPort = 4649
)
