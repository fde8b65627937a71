package runtime

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/drover-io/drover/runtime/internal/host"
	"github.com/drover-io/drover/state"
)

// HostRoot is the root of the node's file system.
const HostRoot = "/"

// HostConfig configures FingerprintHost. DefaultHostConfig returns the defaults.
type HostConfig struct {
	Root           string // "/" except in tests
	DataDir        string // its file system provides the disk space for allocations
	Version        string // Drover's version
	NomadVersion   string // the compatible Nomad version, for constraints on attr.nomad.version
	HostIP         string // the address that host-mode ports are bound to
	Hostname       string // "" means the kernel's host name
	MinDynamicPort int
	MaxDynamicPort int
	Cores          []int // cores that tasks can reserve, see Cpusets; nil if pinning is unavailable
	Reserved       Reserved
	Overrides      state.NodeResources // non-zero fields replace the detected values
}

// Reserved lists the resources that are withheld from allocations.
type Reserved struct {
	CPU      int   // MHz, in addition to Cores
	Cores    []int // cores that no task runs on
	MemoryMB int   // MiB
	DiskMB   int   // MiB
	Ports    []int
}

// DefaultHostConfig returns the documented defaults.
func DefaultHostConfig() HostConfig {
	return HostConfig{Root: "/", Version: "0.0.0", NomadVersion: "1.10.0", MinDynamicPort: 20000, MaxDynamicPort: 32000}
}

// FingerprintHost returns the node's attributes and allocatable resources. It omits attributes that it cannot detect,
// and fails only if the memory or disk size is unknown, because nothing can be placed without them.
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
	info.Attributes["cpu.usablecompute"] = strconv.Itoa(res.CPU)
	info.Attributes["cpu.reservablecores"] = strconv.Itoa(len(res.Cores))
	return info.Attributes, res, nil
}

// HostUse is a snapshot of a node's utilization.
type HostUse struct {
	Uptime     time.Duration
	CPUPercent float64 // 0 to 100 across all cores, sampled over 100 ms
	Cores      int
	Load       [3]float64 // averages over 1, 5 and 15 minutes
	MemTotal   uint64     // bytes
	MemUsed    uint64     // total minus available bytes
	DiskTotal  uint64     // size of the measured file system in bytes
	DiskUsed   uint64
	RSS        uint64 // resident memory of the measured process in bytes
}

// MeasureHost measures the utilization of the host whose /proc is below root, of the file system that holds dir, and of
// the process pid. It blocks for 100 ms to sample the CPU.
func MeasureHost(ctx context.Context, root, dir string, pid int) (HostUse, error) {
	usage, err := host.Measure(ctx, root, dir, pid)
	return HostUse(usage), err
}
