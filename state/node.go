package state

import (
	"slices"
	"strconv"
	"strings"
)

// Node statuses. The leader's decisions; a node never writes them.
const (
	NodeStatusInit         = "initializing"
	NodeStatusReady        = "ready"
	NodeStatusDown         = "down"
	NodeStatusDisconnected = "disconnected"
)

// Scheduling eligibility of a node, set by an operator.
const (
	NodeEligible   = "eligible"
	NodeIneligible = "ineligible"
)

// Node is one machine: what it is, what it has, and how it stands.
type Node struct {
	ID         string // UUID, kept in the node's data directory
	Name       string
	Datacenter string
	NodePool   string
	NodeClass  string
	Region     string

	PeerAddr string // host:port of the peer listener (4647)
	HTTPAddr string // host:port of the user-facing HTTP listener (4646)
	HostIP   string // the address that host-mode ports are bound to

	Attributes map[string]string     // fingerprint, keys without the "attr." prefix: "kernel.name"
	Meta       map[string]string     `json:",omitempty"`
	Drivers    map[string]DriverInfo // keys: "containerd", "exec", "fake"
	Resources  NodeResources         // what jobs may use in all
	Level      int                   // highest cluster level this agent can apply

	Boot       uint64 // the agent's boot counter: raised at each start of the agent, persisted on the node
	BootID     string // the kernel's boot ID: changes when the node was rebooted
	Generation uint64 // raised by apply whenever the node comes back from down or is registered anew; plans name it

	Status            string  // a NodeStatus constant
	StatusDescription string  // one sentence for a human
	StatusUpdatedAt   int64   // cluster time, nanoseconds since the Unix epoch
	Returns           []int64 `json:",omitempty"` // cluster times of the latest down → ready changes, at most 4
	Eligibility       string  `json:"SchedulingEligibility"`

	CreateIndex uint64
	ModifyIndex uint64

	HostVolumes map[string]HostVolume `json:",omitempty"` // what jobs may mount, by name; from level 3 on
	// Drain is set while the node is to be emptied; from level 3 on.
	Drain *Drain `json:"DrainStrategy,omitempty"`
	// which part of the pod network is the node's, see PodPrefix; given by the cluster; from level 3 on
	Number int `json:",omitempty"`
	// of the link to other nodes; 0 where allocations cannot have addresses of their own; from level 3 on
	MTU int `json:",omitempty"`
	// its addresses in networks that ports may be opened on, by the networks' names; from level 3 on
	HostNetworks map[string]string `json:",omitempty"`
	// at which it last lined up for the address that it shares, see Snapshot.Holders; from level 3 on
	SharedIndex uint64 `json:",omitempty"`
	// by which others encrypt what they send to its allocations (WireGuard); from level 3 on
	NetKey string `json:",omitempty"`
	// keys of the volumes that containers have created; in registrations only, see VolumeOwner; from level 4 on
	NamedVolumes []string `json:",omitempty"`
}

// Drain says how a node is to be emptied. Its allocations move as their groups' MigrateStrategy says.
type Drain struct {
	Deadline         int64             `json:"ForceDeadline,omitempty"` // what is left then is stopped; 0 for never
	IgnoreSystemJobs bool              `json:",omitempty"`              // their allocations stay
	StartedAt        int64             `json:",omitempty"`
	Meta             map[string]string `json:",omitempty"` // a user's words; "message" is shown
}

// TakesWork reports whether new allocations may be placed on the node.
func (n *Node) TakesWork() bool { return n.Status == NodeStatusReady && n.Eligibility == NodeEligible }

// Spares reports whether an allocation stays on a node that is drained.
func (d *Drain) Spares(a *Alloc) bool { return d.IgnoreSystemJobs && a.JobType == JobTypeSystem }

// Emptied reports whether nothing is left on a node that is drained: every allocation has reported its end.
func (s *Snapshot) Emptied(n *Node) bool {
	for a := range s.AllocsByNode(n.ID) {
		if !a.TerminalClient() && !(n.Drain != nil && n.Drain.Spares(a)) {
			return false
		}
	}
	return n.Drain != nil
}

// DriverInfo is what a node's fingerprint says of one driver.
type DriverInfo struct {
	Detected          bool
	Healthy           bool
	HealthDescription string `json:",omitempty"`
}

// Attributes by which a node reports that a part of its network should work and does not. AttrNoPods and AttrNoNames
// alone may describe a deliberate configuration, such as an agent that is not root.
const (
	// AttrPodsFault is what is wrong with the pod network. Without AttrNoPods, the network is still in service.
	AttrPodsFault = "network.pods.fault"
	// AttrPodsUnreachable lists, separated by commas, the slots of allocations whose links cannot be repaired.
	AttrPodsUnreachable = "network.pods.unreachable"
	// AttrNamesFault is why the node's DNS server does not resolve service names.
	AttrNamesFault = "network.names.fault"
)

// PodsWork reports whether the node has a pod network that is in service. Apply must use HasPods instead, because
// servers of level 3 do.
func (n *Node) PodsWork() bool { return n.HasPods() && n.Attributes[AttrNoPods] == "" }

// Reaches reports whether traffic can reach an allocation on the node, as far as the node knows.
func (n *Node) Reaches(a *Alloc) bool {
	if a.Slot == 0 {
		return true
	}
	slots := n.Attributes[AttrPodsUnreachable]
	return n.PodsWork() && (slots == "" || !slices.Contains(strings.Split(slots, ","), strconv.Itoa(int(a.Slot))))
}
