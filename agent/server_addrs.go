package agent

import "github.com/drover-io/drover/config"

// serverAddrs returns the servers' peer addresses in order of preference: this agent, the leader, then the others.
func (a *Agent) serverAddrs() []string {
	var out []string
	seen := map[string]bool{"": true}
	add := func(addr string) {
		if !seen[addr] {
			seen[addr] = true
			out = append(out, addr)
		}
	}
	if a.server != nil {
		add(a.addrs.peer)
	}
	if a.client != nil {
		_, leader := a.client.Leader()
		add(leader)
	}
	for _, m := range a.members.AliveServers() {
		add(m.Tags.PeerAddr)
	}
	for _, addr := range a.cfg.Client.Servers { // checked by Validate
		if full, err := config.JoinAddr(addr, a.cfg.Ports.RPC); err == nil && a.usesConfiguredServers() {
			add(full)
		}
	}
	if known := a.sites.known.Load(); known != nil {
		for _, addr := range known.Servers {
			add(addr)
		}
	}
	if m := a.peerTLS.keys(); m != nil {
		for _, addr := range m.Peers {
			add(addr)
		}
	}
	// Servers that gossip considers dead come last, because only gossip may be blocked.
	for _, m := range a.members.all() {
		if m.Tags.Server {
			add(m.Tags.PeerAddr)
		}
	}
	return out
}
