package network

import (
	"fmt"
	"slices"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/drover-io/drover/network/tunnel"
	"github.com/drover-io/drover/state"
)

// If the kernel lacks WireGuard, a process serves the link: see package tunnel. An inspection that finds it dead opens
// the link again, which starts another.

// awaitsUpgrade reports whether the cluster's upgrade to feature level 8 can still be rolled back, and the node does
// not encrypt yet. It must then encrypt only where its previous agent can, because it could never return to plaintext.
// table is nil on a node that has just joined.
func awaitsUpgrade(table *state.NetTable, p policy) bool {
	return table != nil && p.Encryption == "" && !p.keyed
}

// addTunnelLink creates the link for a tunnel. Its errors wrap errNoWireGuard.
func (n *Network) addTunnelLink(name string) error {
	if n.cfg.awaitsUpgrade {
		return fmt.Errorf("%w, and Drover replaces it only once the upgrade of the servers is final", errNoWireGuard)
	}
	if err := tunnel.AddLink(name); err != nil {
		return fmt.Errorf("%w or TUN links (%w): load the module wireguard or tun", errNoWireGuard, err)
	}
	return nil
}

// openTunnel adopts the running tunnel, if there is one. Its errors wrap errNoWireGuard.
func (n *Network) openTunnel(link string, key wgtypes.Key) (wireguardClient, error) {
	cfg := tunnel.Config{Dir: n.cfg.TunnelDir, Link: link, Key: key, Port: wireguardPort, Log: n.cfg.Log}
	p, err := tunnel.Open(cfg)
	if err != nil {
		return nil, tunnelFailure(err)
	}
	return p, nil
}

// startTunnel starts the tunnel, if the link needs one, once another node has a pod network. It does not wait for that
// node's key, so that a failure usually shows before this node has reported its own. Its errors wrap errNoWireGuard.
func (n *Network) startTunnel(client wireguardClient) error {
	p, needsTunnel := client.(*tunnel.Process)
	if !needsTunnel || p.Started() {
		return nil
	}

	isPeer := func(other state.NetNode) bool {
		return other.Number != n.cfg.Number && (other.MTU > 0 || other.Key != "")
	}
	if !slices.ContainsFunc(n.table.Nodes, isPeer) {
		return nil
	}
	if err := p.Start(); err != nil {
		return tunnelFailure(err)
	}
	return nil
}

func tunnelFailure(err error) error { return fmt.Errorf("%w, and %s", errNoWireGuard, oneLine(err)) }

// ensureTunnel starts the tunnel for the node's first peer. If that fails, the node has no link until retryWireguard
// succeeds, and the rest of its network keeps working. n.mu must be held.
func (n *Network) ensureTunnel() {
	if n.wg == nil {
		return
	}
	if err := n.startTunnel(n.wg.client); err != nil {
		n.recordWireguardError(err)
		n.wg, n.peerRoutes = nil, nil
	}
}
