package network

import (
	"slices"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// The names of the nftables maps that translate a destination without load balancing.
const (
	mapReplicas = "replicas" // the service IP of a replica to its pod, for all protocols and ports

	// The ports that are published for one protocol.
	mapPortsPrefix = "ports-"
	mapTCPPorts    = mapPortsPrefix + state.PortTCP
	mapUDPPorts    = mapPortsPrefix + state.PortUDP
)

// translationKey is a key of one of these maps. The port is 0 in mapReplicas.
type translationKey struct {
	set  string
	from hostPort
}

// addReplicas forwards the service IP of each replica to its preferred allocation.
func (d *desiredState) addReplicas(cfg Config, table *state.NetTable, s *state.NetService) {
	for _, aliases := range s.Aliases {
		for _, r := range aliases.Replicas {
			if r.Number == 0 || len(r.Pods) == 0 {
				continue
			}

			at := slices.IndexFunc(r.Pods, func(p state.NetPod) bool { return r.PerNode && p.Node == cfg.Number })
			if at < 0 {
				at = slices.IndexFunc(r.Pods, func(p state.NetPod) bool {
					return !table.Avoids(state.Endpoint{Node: p.Node, Slot: p.Slot})
				})
			}

			pod := r.Pods[max(at, 0)]
			from := newHostPort(state.ServiceAddr(cfg.Range, r.Number), 0)
			d.translate(mapReplicas, from, newHostPort(state.PodAddr(cfg.Range, pod.Node, pod.Slot), 0))
		}
	}
}

// forward sends a port to one backend. An empty protocol means TCP and UDP.
func (d *desiredState) forward(protocol string, from, to hostPort) {
	if protocol == "" {
		d.services[from] = backends{slots: []hostPort{to}}
		return
	}
	d.translate(mapPortsPrefix+protocol, from, to)
}

// translate sets an element of a map. The last value of a key wins, because the kernel rejects a second one.
func (d *desiredState) translate(set string, from, to hostPort) {
	encode := func(value hostPort) setKey {
		if set == mapReplicas {
			return setKey(slices.Concat(from.ip[:], value.ip[:]))
		}
		return setKey(slices.Concat(from.bytes(), value.bytes()))
	}

	key := translationKey{set, from}
	if old, exists := d.translations[key]; exists {
		d.sets[set][slices.Index(d.sets[set], encode(old))] = encode(to)
	} else {
		d.sets[set] = append(d.sets[set], encode(to))
	}
	d.translations[key] = to
}

// isStale reports whether a UDP flow must be translated again, given the destinations whose backends have changed.
func (d *desiredState) isStale(f nft.Flow, changed map[hostPort]bool) bool {
	original := newHostPort(f.Asked.Addr(), int(f.Asked.Port()))
	backend := newHostPort(f.Answered.Addr(), int(f.Answered.Port()))
	if replica := (hostPort{ip: original.ip}); changed[replica] {
		return backend.ip != d.translations[translationKey{mapReplicas, replica}].ip
	}
	if to, found := d.translations[translationKey{mapUDPPorts, original}]; found {
		return changed[original] && backend != to
	}

	b := d.services[original]
	return changed[original] && !slices.Contains(b.slots, backend) && !slices.Contains(b.regular, backend)
}
