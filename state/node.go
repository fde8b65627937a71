package state

import (
	"encoding/base64"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/site"
)

// Node statuses. Only the leader sets them.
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

// Node is a machine in the cluster, with its identity, resources and status.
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
	Resources  NodeResources         // total available to jobs
	Level      int                   // highest feature level that the agent supports

	Boot       uint64 // incremented each time the agent starts; persisted on the node
	BootID     string // the kernel's boot ID, which changes on reboot
	Generation uint64 // raised when the node returns from down or its agent restarts; plans refer to it

	Status            string  // a NodeStatus constant
	StatusDescription string  // human-readable reason for the status
	StatusUpdatedAt   int64   // cluster time, nanoseconds since the Unix epoch
	Returns           []int64 `json:",omitempty"` // cluster times of the latest down → ready changes, at most 4
	Eligibility       string  `json:"SchedulingEligibility"`

	CreateIndex uint64
	ModifyIndex uint64

	HostVolumes map[string]HostVolume `json:",omitempty"` // volumes that jobs may mount, by key; from level 3 on
	// Drain is set while the node is draining. From level 3 on.
	Drain *Drain `json:"DrainStrategy,omitempty"`
	// Number selects the node's part of the pod network, see PodPrefix. The cluster assigns it. From level 3 on.
	Number int `json:",omitempty"`
	// MTU is the MTU of the link to other nodes, or 0 if the node has no pod network. From level 3 on.
	MTU int `json:",omitempty"`
	// HostNetworks maps the name of each host network to the node's address in it. Each IPv4 address of the machine is
	// also a host network, whose name is the address. From level 3 on.
	HostNetworks map[string]string `json:",omitempty"`
	// SharedIndex is the Raft index at which the node last queued for its floating IP, see Snapshot.Holders. From level
	// 3 on.
	SharedIndex uint64 `json:",omitempty"`
	// NetKey is the WireGuard public key that encrypts traffic to the node's allocations. From level 3 on.
	NetKey string `json:",omitempty"`
	// NamedVolumes lists the keys of the volumes that containers have created. It is set only in registrations, see
	// VolumeOwner. From level 4 on.
	NamedVolumes []string `json:",omitempty"`
	// CSIPlugins describes the plugin tasks that run on the node, ordered by plugin ID. From level 4 on.
	CSIPlugins []CSIPluginInfo `json:",omitempty"`
	// Conditions lists the work that is failing on the node. From level 5 on.
	Conditions []Condition `json:",omitempty"`
	// StatusCause is the code for the StatusDescription of a node that is down. From level 5 on.
	StatusCause cause.Code `json:",omitempty"`
	// Site names the nodes that reach this one at HostIP. It is "" for the default site. From level 5 on.
	Site string `json:",omitempty"`
	// PublicAddress is the IPv4 address at which other sites reach the node, if they can. From level 5 on.
	PublicAddress string `json:",omitempty"`
	// Relay is set if an operator has approved the node as a relay between sites, see ApproveRelay. From level 5 on.
	Relay bool `json:",omitempty"`
	// DrainAborted is set from AbortDrain until a user starts or cancels a drain. From level 8 on.
	DrainAborted bool `json:",omitempty"`
}

// Location returns the node's site and public address.
func (n *Node) Location() site.Location {
	return site.Location{Site: n.Site, PublicAddress: n.PublicAddress}
}

// Drain configures a node drain. Allocations migrate according to their group's MigrateStrategy.
type Drain struct {
	Deadline         int64             `json:"ForceDeadline,omitempty"` // when remaining allocations are stopped; 0 for never
	IgnoreSystemJobs bool              `json:",omitempty"`              // leave system jobs running
	StartedAt        int64             `json:",omitempty"`
	Meta             map[string]string `json:",omitempty"` // set by the user; "message" is displayed
}

// TakesWork reports whether new allocations may be placed on the node.
func (n *Node) TakesWork() bool {
	return n.Status == NodeStatusReady && n.Eligibility == NodeEligible && !n.HasCondition(ConditionDiskFailing)
}

// Spares reports whether the drain leaves an allocation running.
func (d *Drain) Spares(a *Alloc) bool { return d.IgnoreSystemJobs && a.JobType == JobTypeSystem }

// Emptied reports whether a node is draining and all allocations that the drain affects are terminal.
func (s *Snapshot) Emptied(n *Node) bool {
	for a := range s.AllocsByNode(n.ID) {
		if !a.TerminalClient() && !(n.Drain != nil && n.Drain.Spares(a)) {
			return false
		}
	}
	return n.Drain != nil
}

// DriverInfo is the fingerprint of one task driver on a node.
type DriverInfo struct {
	Detected          bool
	Healthy           bool
	HealthDescription string `json:",omitempty"`
}

// Attributes by which a node reports that a part of its network should work and does not. AttrNoPods and AttrNoNames
// alone may describe a deliberate configuration, such as an agent that is not root.
const (
	// AttrPodsFault describes a failure of the pod network. Unless AttrNoPods is also set, the network is still in
	// service.
	AttrPodsFault = "network.pods.fault"
	// AttrPodsUnreachable lists, separated by commas, the slots of allocations whose links cannot be repaired.
	AttrPodsUnreachable = "network.pods.unreachable"
	// AttrNamesFault describes why the node's DNS server does not resolve service names.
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

// Validate checks a node as its agent reports it. The error has one problem per line.
func (n *Node) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.name("id", n.ID)
	v.name("name", n.Name)
	v.name("datacenter", n.Datacenter)
	v.name("node_pool", n.NodePool)
	for field, s := range map[string]string{"node_class": n.NodeClass, "region": n.Region} {
		if s != "" {
			v.name(field, s)
		}
	}
	for field, s := range map[string]string{"peer address": n.PeerAddr, "http address": n.HTTPAddr, "host ip": n.HostIP,
		"boot id": n.BootID} {
		if err := checkText(s); err != nil {
			v.errorf(field, "%v", err)
		}
	}
	if key, err := base64.StdEncoding.DecodeString(n.NetKey); err != nil || len(key) != 0 && len(key) != netKeyBytes {
		v.errorf("network key", "must be %d bytes in base64", netKeyBytes)
	}
	r := n.Resources
	v.between("mtu", n.MTU, 0, 1<<16, "")
	v.between("cpu", r.CPU, 0, maxAmount, " MHz")
	v.between("memory", r.MemoryMB, 0, maxAmount, " MiB")
	v.between("disk", r.DiskMB, 0, maxAmount, " MiB")
	if r.PoolMB < 0 || r.PoolMB > maxVolumeMB {
		v.errorf("pool", "must be between 0 and %d MiB, got %d", int64(maxVolumeMB), r.PoolMB)
	}
	v.between("min_dynamic_port", r.MinDynamicPort, 0, 65535, "")
	v.between("max_dynamic_port", r.MaxDynamicPort, r.MinDynamicPort, 65535, "")
	v.atMost("reserved_ports", len(r.ReservedPorts), 65535)
	if n.Boot > math.MaxInt64 {
		v.errorf("boot", "%d is out of range", n.Boot)
	}
	if size := len(marshal(n.Attributes)) + len(marshal(n.Meta)) + len(marshal(n.Drivers)); size > maxAttributes {
		v.errorf("attributes", "attributes, meta and drivers must be at most %d bytes in total, got %d",
			maxAttributes, size)
	}
	if n.NodePool == NodePoolAll {
		v.errorf("node_pool", "%q is reserved for the pool of all nodes; choose another name", NodePoolAll)
	}
	v.nodeLocation(n)
	v.nodeCores(&r)
	v.nodeDevices(r.Devices)
	v.hostVolumes(n.HostVolumes)
	v.csiPluginInfos(n.CSIPlugins)
	v.atMost("named volume", len(n.NamedVolumes), MaxNamedVolumes)
	sortErrors(errs)
	return errors.Join(errs...)
}

func (v validation) nodeLocation(n *Node) {
	if err := site.CheckName(n.Site); err != nil {
		v.errorf("site", "%v", err)
	}
	if err := site.CheckPublicAddress(n.PublicAddress); err != nil {
		v.errorf("public address", "%v", err)
	}
}
