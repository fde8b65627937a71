package server

import (
	"github.com/drover-io/drover/api"
)

// userCapabilities are those that a user may have.
func userCapabilities() map[api.Capability]bool {
	caps := map[api.Capability]bool{api.CapAllocNodeExec: true} // no route needs it for every request
	for _, r := range api.Routes() {
		caps[r.Capability] = !r.Capability.OfAgents()
	}
	return caps
}

// peerCapabilities are those of agents: their own, and the users', for whom they pass requests on.
func peerCapabilities() map[api.Capability]bool {
	caps := userCapabilities()
	caps[api.CapNode] = true
	caps[api.CapServer] = true
	caps[api.CapEnrol] = true
	return caps
}
