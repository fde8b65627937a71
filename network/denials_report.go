package network

import (
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
)

// Every copy of a denial goes to refuseChain, which records the port, so that `drover why` can name the firewall.

const refuseChain = "refuse"

// deniedSet holds the addresses and ports to which connections of a protocol were recently denied.
func deniedSet(p transportProtocol) nft.Set {
	return nft.Set{Name: "denied-" + p.name, KeyType: nft.Type(nft.TypeAddress, nft.TypePort), KeySize: 8,
		Timeout: time.Hour}
}

// addRefuseChain returns the changes that create refuseChain and its sets in one of denialTables.
func addRefuseChain(t nft.Table) []nft.Change {
	var ipv4 nft.Rule // tells nft how to list the addresses
	if t.Family == unix.NFPROTO_INET {
		ipv4 = nft.Match{}.Rule(nft.DialectInet)
	}

	changes := []nft.Change{t.AddChain(nft.Chain{Name: refuseChain})}
	for _, p := range transportProtocols {
		set := deniedSet(p)
		changes = append(changes, t.AddSet(set),
			t.AddRule(refuseChain, nft.Join(ipv4, nft.Protocol(p.number), nft.Record(set.Name))))
	}
	return append(changes, t.AddRule(refuseChain, nft.Drop))
}

// DeniedPorts returns the sorted published ports, such as "5432/tcp", to which the host's firewall has denied a
// connection in the last hour, and since its rules last changed. The result must not be modified.
func (n *Network) DeniedPorts() []string {
	if ports := n.denied.Load(); ports != nil {
		return *ports
	}
	return nil
}

// updateDeniedPorts updates the result of DeniedPorts. n.mu must be held.
func (n *Network) updateDeniedPorts() {
	ports, err := n.ruleset.readDeniedPorts()
	if err != nil || slices.Equal(ports, n.DeniedPorts()) { // the next inspection reads them again
		return
	}

	n.denied.Store(&ports)
	if n.cfg.Busy != nil {
		n.cfg.Busy()
	}
}

func (r *ruleset) readDeniedPorts() (ports []string, err error) {
	for _, t := range denialTables {
		if !slices.Contains(r.denials.copied.tables, t) {
			continue
		}

		for _, p := range transportProtocols {
			for e, err := range r.conn.Elements(t, deniedSet(p).Name) {
				if err != nil {
					return nil, err
				}
				ports = append(ports, strconv.Itoa(int(decodeHostPort(e.Key).port))+"/"+p.name)
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports), nil
}
