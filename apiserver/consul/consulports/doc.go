// Package consulports opens and serves the ports of the Consul-compatible catalog.
//
// Unlike the agent's other ports, they are optional. A port that another program uses stays closed, and is opened once
// it has been free for a while. A port is also closed while it is assigned to a local allocation, such as one that runs
// Consul itself.
package consulports
