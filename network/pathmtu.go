package network

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// A node probes the paths to peersPerRound peers every probeInterval, regardless of the size of the cluster. An
	// intact path costs two echo requests.
	probeInterval   = 15 * time.Second
	firstProbeDelay = 3 * time.Second
	peersPerRound   = 3
	// probeAttempts is how many times a large packet must be lost while the small packet right after it arrives.
	probeAttempts = 5
)

// narrowPath is a path that drops full-size packets. The zero value means that none is known.
type narrowPath struct {
	peer state.NetNode
	mtu  int // the largest packet that arrives
}

// echoPair sends an echo request of the given size followed by a small one, and reports which of them got a reply.
type echoPair func(size int) (large, small bool)

// arrives reports whether packets of the given size cross a path. ok is false if the peer is dead or slow or the path
// is lossy.
func (send echoPair) arrives(size int) (arrives, ok bool) {
	for range probeAttempts {
		if large, small := send(size); large || !small {
			return large, large
		}
	}
	return false, true
}

// largestPacket returns the size of the largest packet that crosses a path, or 0 if a full-size one does or the result
// is uncertain. last is the previous result, which is cheaper to confirm than to search for.
func (send echoPair) largestPacket(full, last int) int {
	if arrives, ok := send.arrives(full); arrives || !ok {
		return 0
	}
	if last > 0 && last < full && send.isLimit(last) {
		return last
	}
	works, fails := state.MinPodMTU, full
	for fails-works > 1 {
		size := (works + fails) / 2
		switch arrives, ok := send.arrives(size); {
		case !ok:
			return 0
		case arrives:
			works = size
		default:
			fails = size
		}
	}
	if !send.isLimit(works) {
		return 0
	}
	return works
}

// isLimit reports whether packets of the given size arrive and packets that are one byte larger do not.
func (send echoPair) isLimit(size int) bool {
	if arrives, _ := send.arrives(size); !arrives {
		return false
	}
	arrives, ok := send.arrives(size + 1)
	return ok && !arrives
}

// probePaths periodically looks for paths that drop full-size packets, until ctx is canceled.
func (n *Network) probePaths(ctx context.Context) {
	next := rand.IntN(1 << 20)
	timer := time.NewTimer(firstProbeDelay + rand.N(firstProbeDelay))
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		next = n.probeRound(ctx, next)
		timer.Reset(probeInterval)
	}
}

// probeRound probes the path that is known to be narrow, and a few peers starting at position next in the table. It
// records the narrowest path and returns the position for the next round.
func (n *Network) probeRound(ctx context.Context, next int) int {
	n.mu.Lock()
	table, known := n.table, n.narrow
	n.mu.Unlock()
	var peers []*state.NetNode
	if peer := table.Node(known.peer.Number); peer != nil {
		peers = append(peers, peer)
	}
	for seen, sampled := 0, 0; seen < len(table.Nodes) && sampled < peersPerRound; seen, next = seen+1, next+1 {
		peer := &table.Nodes[next%len(table.Nodes)]
		if peer.Number != n.cfg.Number && peer.Number != known.peer.Number && peer.MTU > 0 {
			peers, sampled = append(peers, peer), sampled+1
		}
	}
	var found narrowPath
	for _, peer := range peers {
		if mtu := n.probePath(ctx, peer, known.mtu); mtu > 0 && (found.mtu == 0 || mtu < found.mtu) {
			found = narrowPath{*peer, mtu}
		}
	}
	if ctx.Err() != nil {
		return next
	}
	if found.mtu > 0 && found != known {
		n.cfg.Log.Warn("the path to another node drops full-size packets", "node", found.peer.Name, "mtu", found.mtu)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.narrow = found
	n.publishTransport()
	return next
}

// probePath runs largestPacket against the subnet of a peer. The probes use the same route and tunnel as pod traffic.
func (n *Network) probePath(ctx context.Context, peer *state.NetNode, last int) int {
	addr := state.PodAddr(n.cfg.Range, peer.Number, 0)
	n.mu.Lock()
	full := min(n.peerRoutes[addr].mtu, n.cfg.podMTU())
	if !n.cfg.confined() {
		full = n.cfg.mtuTo(peer, 0)
	}
	n.mu.Unlock()
	if full <= state.MinPodMTU { // also if the peer is blocked
		return 0
	}
	p, err := openPinger(ctx, addr)
	if err != nil {
		n.cfg.Log.Debug("cannot probe the path to another node", "node", peer.Name, "error", err)
		return 0
	}
	defer p.close()
	return echoPair(p.pair).largestPacket(full, last)
}
