package network

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/network/nft"
)

// A Connect service may listen only on 127.0.0.1, where its sidecar would reach it. Rules in the pod's namespace
// translate a connection to that address if no socket listens at the pod's own. The node has already applied the
// network policy by then.

const (
	loopbackChain         = "loopback"
	loopbackRetryInterval = time.Minute
)

// LoopbackPort is a TCP port of a pod at which a listener on 127.0.0.1 is reachable.
type LoopbackPort struct {
	Port     int
	Internal bool // only for pods and nodes, although the port is published
}

// loopbackAttempt records the last attempt to write a pod's rules.
type loopbackAttempt struct {
	ports   []LoopbackPort
	err     error
	retryAt time.Time // if err is set
}

// syncLoopbacks applies the changes of in-place updates, and of the time before the agent started. n.mu must be held.
func (n *Network) syncLoopbacks() {
	if n.cfg.LoopbackPorts == nil {
		return
	}

	for id, ports := range n.cfg.LoopbackPorts() {
		p, exists := n.pods[id]
		last, known := n.loopbacks[id]
		retry := last.err != nil && time.Now().After(last.retryAt)
		outdated := !known || retry || !slices.Equal(last.ports, ports)
		if exists && outdated && pinned(n.Netns(id)) {
			p.Loopback = ports
			n.pods[id] = p
			n.forwardToLoopback(p)
		}
	}
}

// forwardToLoopback writes a pod's rules. A failure is reported by loopbackFault and does not stop the pod, whose
// service may well listen on all addresses. n.mu must be held.
func (n *Network) forwardToLoopback(p Pod) {
	err := n.writeLoopbackRules(p)
	n.loopbacks[p.AllocID] = loopbackAttempt{p.Loopback, err, time.Now().Add(loopbackRetryInterval)}
}

// loopbackFault describes the pods whose rules could not be written, or returns "". n.mu must be held.
func (n *Network) loopbackFault() string {
	var failed []string
	for id, attempt := range n.loopbacks {
		if attempt.err != nil && len(attempt.ports) > 0 {
			failed = append(failed, id)
		}
	}
	if len(failed) == 0 {
		return ""
	}

	slices.Sort(failed)
	return fmt.Sprintf("Connect services that listen on 127.0.0.1 are unreachable (allocations: %s): %s; check that "+
		"the kernel module nft_socket is installed", abbreviatedList(failed), oneLine(n.loopbacks[failed[0]].err))
}

func (n *Network) writeLoopbackRules(p Pod) error {
	rules, err := n.loopbackRules(p)
	if err != nil {
		return err
	}
	chain := chainSpec{nft.Chain{Name: loopbackChain, Kind: "nat", Hook: unix.NF_INET_PRE_ROUTING, Priority: -100},
		rules}

	ns, err := netns.GetFromPath(n.Netns(p.AllocID))
	if err != nil {
		return err
	}
	defer ns.Close()

	return withPodRules(ns, func(conn *nft.Conn) error {
		if len(rules) > 0 {
			return commitPodChains(conn, chain)
		}

		existing, err := conn.Chains()
		ours := func(c nft.Place) bool { return c.Table == table && c.Chain.Name == loopbackChain }
		if err != nil || !slices.ContainsFunc(existing, ours) {
			return err
		}
		return conn.Commit(table.Flush(loopbackChain))
	})
}

func (n *Network) loopbackRules(p Pod) ([]nft.Rule, error) {
	if len(p.Loopback) == 0 {
		return nil, nil
	}

	// Checks and the reverse proxy connect from the address that the node's route selects.
	pod, node := n.cfg.podAddr(p.Slot), n.cfg.HostIP
	routes, err := n.host.RouteGet(pod.AsSlice())
	if err != nil {
		return nil, fmt.Errorf("look up the route to %s: %w", pod, err)
	}
	if len(routes) > 0 {
		node = cmp.Or(addrOf(routes[0].Src.To4()), node)
	}

	var rules []nft.Rule
	for _, l := range p.Loopback {
		match := nft.Join(nft.In(nft.Destination, netip.PrefixFrom(pod, 32)), nft.Protocol(unix.IPPROTO_TCP),
			nft.To(uint16(l.Port)))
		if l.Internal {
			rules = append(rules, nft.Join(match, nft.NotIn(nft.Source, n.cfg.Range),
				nft.NotIn(nft.Source, netip.PrefixFrom(node, 32)), nft.Return))
		}
		rules = append(rules, nft.Join(match, nft.HasSocket, nft.Return),
			nft.Join(match, nft.Lead(netip.MustParseAddr("127.0.0.1"))))
	}
	return rules, nil
}

// withPodRules calls f inside a pod's namespace, with a connection to its nftables.
func withPodRules(ns netns.NsHandle, f func(*nft.Conn) error) (err error) {
	proc.RunLocked(func() {
		if err = netns.Set(ns); err != nil {
			return
		}

		var conn *nft.Conn
		if conn, err = nft.Open(); err == nil {
			err = errors.Join(f(conn), conn.Close())
		}
	})
	return err
}

// commitPodChains writes chains that translate to or from loopback addresses. It must run inside the pod's namespace.
func commitPodChains(conn *nft.Conn, chains ...chainSpec) error {
	if err := enableSysctl("conf/eth0/route_localnet"); err != nil {
		return fmt.Errorf("enable route_localnet: %w", err)
	}

	changes := []nft.Change{table.Add()}
	for _, c := range chains {
		changes = append(changes, c.changes()...)
	}
	return conn.Commit(changes...)
}
