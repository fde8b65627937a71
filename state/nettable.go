package state

import (
	"encoding/binary"
	"fmt"
	"net/netip"
)

// The pod network: every node has a /23 of the cluster's range, and every allocation with an address of its own one of
// its 510 slots. The last /16 of the range holds the addresses of services.
const (
	DefaultPodRange = "10.64.0.0/10"
	// PodBits are those of an address that say which pod of its node it is.
	PodBits = 9
	// MaxSlot is the last slot of a node: the first and the last address of its prefix stay free.
	MaxSlot = 1<<PodBits - 2
	// ResolverAddr is where each node answers names, at port 53. It is link-local: the same everywhere, no packet to it
	// leaves the node, and none needs translation. Clouds, Calico and Kubernetes have others of these.
	ResolverAddr = "169.254.53.53"

	netKeyBytes = 32 // of a Node.NetKey
)

// NetTable is what every node knows of the network: which service is where. It follows from a snapshot and is never
// stored there.
type NetTable struct {
	Index    uint64       // Raft index of the snapshot
	Range    netip.Prefix // of the addresses of pods and services
	Nodes    []NetNode    // by Number; also those that seem dead, since who leaves the table is cut off
	Services []NetService // by Namespace and Name
	Digest   uint64       // the same for equal nodes and services; With keeps it
	// Owners says which namespaces get the requests for a host. Agents of level 3 do not know it.
	Owners *HostOwners `json:",omitempty"`
	// Settings are unknown to agents of level 3, too.
	Settings NetworkSettings `json:",omitzero"`
}

// NetNode is a node as others reach it.
type NetNode struct {
	Number int // which /23 of the range is its own
	Name   string
	HostIP netip.Addr
	MTU    int // of the link that HostIP is on
	ID     string
	Holds  netip.Addr `json:",omitzero"`  // the address that it shares with others, while it answers there
	Key    string     `json:",omitempty"` // by which others encrypt what they send to its pods; "" where they do not
}

// NetService is a service and what is behind it now.
type NetService struct {
	Namespace string
	Name      string
	Number    int  // which address of the services is its own
	Sticky    bool // a client meets the same endpoint again
	Endpoints []Endpoint
	Routes    []Route `json:",omitempty"` // that lead here from outside

	TCP []NetPort `json:",omitempty"` // that lead here, ascending
	// its allocations that are no endpoints; only of services that a Network.AllowFrom names
	Others []NetPod `json:",omitempty"`
	// WithRestarting is Endpoints plus the allocations that a voluntary restart has taken out of service, and nil if
	// there are none. It gets no traffic. Agents of level 3 do not know it, so it is not part of Digest.
	WithRestarting []Endpoint `json:",omitempty"`
	// Aliases are not part of Digest either.
	Aliases []NetAliases `json:",omitempty"`
}

// Endpoint is one allocation that serves: it runs, its checks pass, and it is not about to stop.
type Endpoint struct {
	AllocID string
	Index   int    // of the allocation in its group
	Node    int    // NetNode.Number
	Slot    int    // of the allocation on its node; 0: it has no address of its own, and serves at the node's
	Listen  int    // the port of the service's address that leads here
	Port    int    // the port at the endpoint's own address
	Weight  int    `json:",omitempty"` // its share of the connections; 0 is 1
	Tags    string `json:",omitempty"` // one a line
	Canary  bool   `json:",omitempty"`
}

// PodPrefix is the part of the range that a node gives its allocations. Numbers begin with 1.
func PodPrefix(pods netip.Prefix, node int) netip.Prefix {
	return netip.PrefixFrom(offset(pods, node<<PodBits), 32-PodBits)
}

// PodAddr is the address of an allocation.
func PodAddr(pods netip.Prefix, node, slot int) netip.Addr { return offset(pods, node<<PodBits+slot) }

// ServiceAddr is the address of a service. Numbers begin with 1.
func ServiceAddr(pods netip.Prefix, number int) netip.Addr {
	return offset(pods, 1<<(32-pods.Bits())-1<<16+number)
}

// MaxNodeNumber is how many nodes a range has room for beside its services.
func MaxNodeNumber(pods netip.Prefix) int { return (1<<(32-pods.Bits())-1<<16)>>PodBits - 1 }

// CheckPodRange says what is wrong with a range.
func CheckPodRange(pods netip.Prefix) error {
	switch {
	case !pods.Addr().Is4():
		return fmt.Errorf("the pod network's range %s is not an IPv4 network, such as %s", pods, DefaultPodRange)
	case pods != pods.Masked():
		return fmt.Errorf("the pod network's range %s has host bits set: write %s", pods, pods.Masked())
	case pods.Bits() > 15 || pods.Bits() < 8:
		return fmt.Errorf("the pod network's range %s is a /%d: take a /8 to a /15, such as %s", pods, pods.Bits(),
			DefaultPodRange)
	}
	return nil
}

func offset(pods netip.Prefix, by int) netip.Addr {
	a := pods.Addr().As4()
	binary.BigEndian.PutUint32(a[:], binary.BigEndian.Uint32(a[:])+uint32(by))
	return netip.AddrFrom4(a)
}
