package runtime

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/drover-io/drover/runtime/internal/host"
	"github.com/drover-io/drover/state"
)

// HostRoot is where the node's files are.
const HostRoot = "/"

// HostConfig says what to look at and what to keep for others. DefaultHostConfig gives the figures.
type HostConfig struct {
	Root           string // "/"; another one in tests
	DataDir        string // its file system is what allocations fill
	Version        string // of this program
	NomadVersion   string // whose job files are understood: for constraints on attr.nomad.version
	HostIP         string // the address that host-mode ports are bound to
	Hostname       string // "" means the kernel's
	MinDynamicPort int
	MaxDynamicPort int
	Cores          []int // that tasks may have for themselves, see Cpusets; nil where cores cannot be kept apart
	Reserved       Reserved
	Overrides      state.NodeResources // fields that are not zero replace what was found
}

// Reserved is kept from allocations.
type Reserved struct {
	CPU      int   // MHz, beside those of the cores below
	Cores    []int // that no task runs on
	MemoryMB int   // MiB
	DiskMB   int   // MiB
	Ports    []int
}

// DefaultHostConfig has the figures that documents promise.
func DefaultHostConfig() HostConfig {
	return HostConfig{Root: "/", Version: "0.0.0", NomadVersion: "1.10.0", MinDynamicPort: 20000, MaxDynamicPort: 32000}
}

// FingerprintHost says what this node is and what it has to give. Facts that cannot be found are left out; an error
// means that memory or disk could not be, without which nothing can be placed here.
func FingerprintHost(cfg HostConfig) (map[string]string, state.NodeResources, error) {
	info, err := host.Fingerprint(host.Config{
		Root: cfg.Root, DataDir: cfg.DataDir, Version: cfg.Version, NomadVersion: cfg.NomadVersion,
		HostIP: cfg.HostIP, Hostname: cfg.Hostname,
	})
	if err != nil {
		return nil, state.NodeResources{}, err
	}
	res := state.NodeResources{
		CPU: info.TotalMHz, MHzPerCore: info.MHzPerCore,
		MemoryMB: int(info.MemoryBytes >> 20), DiskMB: int(info.DiskBytes >> 20),
		MinDynamicPort: cfg.MinDynamicPort, MaxDynamicPort: cfg.MaxDynamicPort, ReservedPorts: cfg.Reserved.Ports,
	}
	if o := cfg.Overrides; o.CPU > 0 {
		res.CPU = o.CPU
		info.Attributes["cpu.totalcompute"] = strconv.Itoa(o.CPU)
	}
	if o := cfg.Overrides; o.MemoryMB > 0 {
		res.MemoryMB = o.MemoryMB
	}
	if o := cfg.Overrides; o.DiskMB > 0 {
		res.DiskMB = o.DiskMB
	}
	res.Cores = slices.DeleteFunc(slices.Clone(cfg.Cores),
		func(core int) bool { return slices.Contains(cfg.Reserved.Cores, core) })
	reservedCores := len(cfg.Cores) - len(res.Cores)
	if len(cfg.Cores) == 0 {
		reservedCores = len(cfg.Reserved.Cores)
	}
	res.CPU = max(0, res.CPU-cfg.Reserved.CPU-reservedCores*info.MHzPerCore)
	res.MemoryMB = max(0, res.MemoryMB-cfg.Reserved.MemoryMB)
	res.DiskMB = max(0, res.DiskMB-cfg.Reserved.DiskMB)
	return info.Attributes, res, nil
}

// HostUse is how a node is used at a moment.
type HostUse struct {
	Uptime     time.Duration
	CPUPercent float64 // of all cores together, 0..100, over 100 ms
	Cores      int
	Load       [3]float64 // averages over 1, 5 and 15 minutes
	MemTotal   uint64     // bytes
	MemUsed    uint64     // bytes: what is not available
	DiskTotal  uint64     // bytes of the file system of dir
	DiskUsed   uint64
	RSS        uint64 // bytes of the process
}

// MeasureHost measures the utilization of the host whose /proc is below root, of the file system that holds dir, and of
// the process pid. It blocks for 100 ms to sample the CPU.
func MeasureHost(ctx context.Context, root, dir string, pid int) (HostUse, error) {
	usage, err := host.Measure(ctx, root, dir, pid)
	return HostUse(usage), err
}
