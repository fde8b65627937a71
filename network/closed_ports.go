package network

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// A closed port accepts only the cluster; see state.NetTable.ClosedPorts. One that leads to a pod is not translated for
// other clients, and one of a task on the host network rejects them. The pod's network policy decides about other pods.

// The names of the nftables sets for closed ports.
const (
	setCluster = "cluster" // the addresses of the nodes

	// With a protocol: the addresses and ports that lead to pods.
	setClosedPrefix = "closed-"
	// With a protocol: the ports of tasks on the host network, which may listen on any address.
	setClosedHostPrefix = "closed-host-"
)

// tableIPv6 exists only while a task on the host network has a closed port. Nodes reach such a task by IPv4.
var tableIPv6 = nft.Table{Family: unix.NFPROTO_IPV6, Name: table.Name}

// transportProtocol is a protocol that has ports.
type transportProtocol struct {
	name   string
	number byte
}

var (
	protocolTCP        = transportProtocol{state.PortTCP, unix.IPPROTO_TCP}
	protocolUDP        = transportProtocol{state.PortUDP, unix.IPPROTO_UDP}
	transportProtocols = []transportProtocol{protocolTCP, protocolUDP}
)

func closedPortSets() []nft.Set {
	all := []nft.Set{{Name: setCluster, KeyType: nft.TypeAddress, KeySize: 4}}
	for _, p := range transportProtocols {
		all = append(all,
			nft.Set{Name: setClosedPrefix + p.name, KeyType: nft.Type(nft.TypeAddress, nft.TypePort), KeySize: 8},
			nft.Set{Name: setClosedHostPrefix + p.name, KeyType: nft.TypePort, KeySize: 2})
	}
	return all
}

// closedPortRules returns the rules that begin the chains "lead" and "receive".
func (c Config) closedPortRules() (lead, receive []nft.Rule) {
	outsider := nft.Join(nft.NotInBy("lo"), nft.NotIn(nft.Source, c.Range), nft.Unknown(setCluster, nft.Source))
	// The port of a TCP route may lead to the same task.
	direct := nft.Match{NotLed: true}.Rule(nft.DialectIP)

	for _, p := range transportProtocols {
		protocol := nft.Protocol(p.number)
		lead = append(lead, nft.Join(protocol, nft.KnownPort(setClosedPrefix+p.name, nft.Destination), outsider,
			nft.Return))
		receive = append(receive, nft.Join(protocol, nft.ToAny(setClosedHostPrefix+p.name), nft.NotBegun, direct,
			outsider, nft.Unreachable))
	}
	return lead, receive
}

// closePorts restricts the given ports of the node's allocations.
func (d *desiredState) closePorts(cfg Config, table *state.NetTable, closed []state.AllocPort) {
	if len(closed) == 0 {
		return
	}

	for _, port := range closed {
		at := newHostPort(cfg.publishedAt(port), port.HostPort).bytes()
		prefix, key := setClosedPrefix, setKey(at)
		if port.AllocIP == "" {
			prefix, key = setClosedHostPrefix, setKey(at[4:6])
		}
		for _, p := range transportProtocols {
			if cmp.Or(port.Protocol, p.name) == p.name {
				d.sets[prefix+p.name] = append(d.sets[prefix+p.name], key)
			}
		}
	}

	d.sets[setCluster] = clusterAddresses(table)
	sortSets(d.sets)
}

func closedPortsOf(table *state.NetTable) state.NetClosedPorts {
	if table.Isolation == nil || table.Isolation.ClosedPorts == nil {
		return state.NetClosedPorts{}
	}
	return *table.Isolation.ClosedPorts
}

// addClosedPorts adds the closed ports of this node, and diverts the connections of local pods to those of other nodes.
// n.mu must be held.
func (n *Network) addClosedPorts(d *desiredState) error {
	d.closePorts(n.cfg, n.table, n.closed)

	pods := closedPortsOf(n.table).Pods
	if len(pods) == 0 {
		return nil
	}
	own, err := n.ownAddrs()
	if err != nil {
		return err
	}
	d.divertClosed(n.cfg, n.table, pods, own)
	return nil
}

// divertClosed calls divert for closed ports, and records that they are closed; see Config.visits.
func (d *desiredState) divertClosed(cfg Config, table *state.NetTable, pods []state.IsolatedPod, own []netip.Addr) {
	earlier := len(d.sets[setDiverted])
	for _, p := range pods {
		d.divert(cfg, table, p, own)
	}

	for _, p := range transportProtocols {
		set := setClosedPrefix + p.name
		d.sets[set] = append(d.sets[set], d.sets[setDiverted][earlier:]...)
	}
	sortSets(d.sets)
}

// closedPorts returns the current result of Config.ClosedPorts in a stable order. n.mu must be held.
func (n *Network) closedPorts() []state.AllocPort {
	if n.cfg.ClosedPorts == nil {
		return nil
	}
	return slices.SortedFunc(slices.Values(n.cfg.ClosedPorts(n.table)), func(a, b state.AllocPort) int {
		return cmp.Or(a.HostPort-b.HostPort, cmp.Compare(a.AllocIP, b.AllocIP))
	})
}

// ClosePorts applies the current result of Config.ClosedPorts before it returns.
func (n *Network) ClosePorts() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.syncErr == nil && slices.Equal(n.closed, n.closedPorts()) {
		return nil
	}
	return n.sync()
}

// closeIPv6 updates tableIPv6. It compares with the last update, unless force is set.
func (r *ruleset) closeIPv6(desired desiredState, force bool) error {
	chain := nft.Chain{Name: "receive", Kind: "filter", Hook: unix.NF_INET_LOCAL_IN, Priority: -150}
	var rules []nft.Change
	for _, p := range transportProtocols {
		for _, key := range desired.sets[setClosedHostPrefix+p.name] {
			port := uint16(key[0])<<8 | uint16(key[1])
			rules = append(rules, tableIPv6.AddRule(chain.Name,
				nft.Join(nft.Protocol(p.number), nft.To(port), nft.NotBegun, nft.NotInBy("lo"), nft.Drop)))
		}
	}
	if !force && slices.EqualFunc(rules, r.closedIPv6, nft.Change.Equal) {
		return nil
	}

	changes := []nft.Change{tableIPv6.Add(), tableIPv6.Delete()}
	if len(rules) > 0 {
		changes = append(append(changes, tableIPv6.Add(), tableIPv6.AddChain(chain)), rules...)
	}

	err := r.conn.Commit(changes...)
	lacksIPv6 := errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP)
	if err != nil && !lacksIPv6 {
		return fmt.Errorf("close ports for IPv6: %w", err)
	}
	r.closedIPv6 = rules
	return nil
}

// clusterAddresses returns the elements of setCluster.
func clusterAddresses(table *state.NetTable) (all []setKey) {
	for _, n := range table.Nodes {
		addrs := []netip.Addr{n.Public}
		if !table.Remote(n.Number) { // here, another site's addresses belong to other machines
			addrs = append(append(addrs, n.HostIP, n.Holds), closedPortsOf(table).Addresses[n.Number]...)
		}
		for _, ip := range addrs {
			if ip.Is4() {
				all = append(all, setKey(ip.AsSlice()))
			}
		}
	}
	return all
}
