package nomad

import (
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// nodeSource decodes a node from a list, a single read or an event.
type nodeSource struct {
	api.NodeListItem
	HostIP     string
	Attributes map[string]string
	Meta       map[string]string

	DrainStrategy *state.Drain
}

// node is a node in Nomad's format, for both lists and single reads.
type node struct {
	nodeSource
	// HTTPAddr is left empty. Otherwise Nomad's clients would connect to it for logs and files, but only the agent that
	// they are connected to is known to serve Nomad's API.
	HTTPAddr          string
	Address           string
	Attributes        map[string]string
	Resources         resources
	NodeResources     nodeResources
	ReservedResources struct{} // already subtracted from the resources
	DrainStrategy     *drainStrategy
	Links             map[string]string
}

// drainStrategy describes a drain in progress. It is nil once the node is empty.
type drainStrategy struct {
	Deadline                 time.Duration
	IgnoreSystemJobs         bool
	ForceDeadline, StartedAt time.Time
}

func drainOf(d *state.Drain) *drainStrategy {
	if d == nil {
		return nil
	}
	out := &drainStrategy{IgnoreSystemJobs: d.IgnoreSystemJobs, StartedAt: time.Unix(0, d.StartedAt).UTC()}
	if d.Deadline > 0 {
		out.ForceDeadline = time.Unix(0, d.Deadline).UTC()
		out.Deadline = time.Duration(d.Deadline - d.StartedAt)
	}
	return out
}

type (
	nodeResources struct {
		Cpu struct { // Nomad's name
			CpuShares          int
			TotalCpuCores      int
			ReservableCpuCores []int
		}
		Memory                         struct{ MemoryMB int }
		Disk                           struct{ DiskMB int }
		Networks                       []nodeNetwork
		Devices                        []nodeDevice
		MinDynamicPort, MaxDynamicPort int
	}
	nodeNetwork struct{ Mode, IP string }
	nodeDevice  struct {
		Vendor, Type, Name string
		Instances          []state.DeviceInstance
		Attributes         map[string]deviceAttribute
	}
	deviceAttribute struct{ String string }
)

func nodeOf(n nodeSource) node {
	r := n.Resources
	out := node{nodeSource: n, Address: n.Address, Attributes: n.Attributes, Links: map[string]string{},
		Resources: resources{CPU: r.CPU, Cores: len(r.Cores), MemoryMB: r.MemoryMB, DiskMB: r.DiskMB}}
	out.DrainStrategy, out.Drain = drainOf(n.DrainStrategy), n.Drain || n.DrainStrategy != nil
	if n.HostIP != "" {
		out.Address = n.HostIP
	}
	if n.Attributes == nil { // lists include only the operating system
		out.Attributes = map[string]string{"os.name": n.OS}
	}
	t := &out.NodeResources
	t.Cpu.CpuShares = r.CPU
	t.Cpu.TotalCpuCores = len(r.Cores)
	t.Cpu.ReservableCpuCores = r.Cores
	t.Memory.MemoryMB, t.Disk.DiskMB = r.MemoryMB, r.DiskMB
	t.MinDynamicPort = r.MinDynamicPort
	t.MaxDynamicPort = r.MaxDynamicPort
	t.Networks = []nodeNetwork{{Mode: "host", IP: out.Address}}
	for _, d := range r.Devices {
		attributes := map[string]deviceAttribute{}
		for name, v := range d.Attributes {
			attributes[name] = deviceAttribute{v}
		}
		t.Devices = append(t.Devices, nodeDevice{d.Vendor, d.Type, d.Name, d.Instances, attributes})
	}
	return out
}

// hostStats is a node's resource usage. Nomad separates user and system CPU time; here both are reported as User.
type hostStats struct {
	Memory        struct{ Total, Used, Available, Free uint64 }
	CPU           []hostCPU
	DiskStats     []hostDisk
	AllocDirStats hostDisk
	Uptime        int64
}

type (
	hostCPU struct {
		CPU                string
		User, System, Idle float64
	}
	hostDisk struct {
		Mountpoint            string
		Size, Used, Available uint64
		UsedPercent           float64
	}
)

func hostStatsOf(s api.HostStats) hostStats {
	free := s.MemTotal - min(s.MemUsed, s.MemTotal)
	disk := hostDisk{Mountpoint: s.DiskPath, Size: s.DiskTotal, Used: s.DiskUsed,
		Available: s.DiskTotal - min(s.DiskUsed, s.DiskTotal)}
	if disk.Size > 0 {
		disk.UsedPercent = 100 * float64(disk.Used) / float64(disk.Size)
	}
	out := hostStats{CPU: []hostCPU{{CPU: "cpu-total", User: s.CPUPercent, Idle: 100 - s.CPUPercent}},
		DiskStats: []hostDisk{disk}, AllocDirStats: disk, Uptime: s.Uptime}
	out.Memory.Total = s.MemTotal
	out.Memory.Used = s.MemUsed
	out.Memory.Available = free
	out.Memory.Free = free
	return out
}

// applyNodeMetadata changes the metadata of a node, which Nomad's clients name in the body.
func applyNodeMetadata(x *exchange) (any, error) {
	req, err := decodeObject(x)
	if err != nil {
		return nil, err
	}
	if id := req.text("NodeID"); id != "" {
		x.query.Set("node_id", id)
	}
	delete(req, req.key("NodeID"))
	var out api.NodeMetadata
	err = x.call("client.metadata.apply", "", x.query, req, &out)
	return out, err
}
