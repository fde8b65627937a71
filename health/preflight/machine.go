//go:build linux

package preflight

import (
	"context"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state/site"
	"github.com/drover-io/drover/volumes/pool"
)

// AgentState specifies whether an agent is expected to hold its ports.
type AgentState int

// Values of AgentState.
const (
	AgentStopped AgentState = iota // the ports must be free
	AgentRunning                   // an agent is running or starting, and reports a conflict itself
	AgentServing                   // this process is listening on the ports
)

// Spec describes what an agent requires of its machine.
type Spec struct {
	Listeners    []Port
	PodPorts     []Port
	Tasks        bool // whether the agent runs tasks
	Containers   bool
	RuncPath     string
	Pool         pool.Config  // Dir is empty if the agent needs no storage pool
	PoolRequired bool         // the configuration mentions the pool
	PoolPath     bool         // it names the pool's directory, which must then exist
	Addr         netip.Addr   // advertised address; invalid if unknown
	Peers        []netip.Addr // known addresses of other nodes in its site
	Agent        AgentState

	location site.Location
}

// SpecOf derives a Spec from an agent's configuration.
func SpecOf(cfg config.Config) Spec {
	s := Spec{Listeners: listeners(cfg), Tasks: cfg.Client.Enabled, RuncPath: cfg.Drivers.RuncPath}
	s.location = site.Location{Site: cfg.Site, PublicAddress: cfg.PublicAddress}
	s.Containers = s.Tasks && (len(cfg.Drivers.Enabled) == 0 || slices.ContainsFunc(cfg.Drivers.Enabled,
		func(name string) bool { return runtime.CanonicalDriver(name) == "containerd" }))
	if s.Tasks && cfg.Network.Transport != config.TransportRouted {
		s.PodPorts = podPorts()
	}
	if s.Tasks {
		p := cfg.Client.StoragePool
		s.Pool = pool.Config{Dir: cfg.StoragePoolDir(), Size: int64(p.SizeMB) << 20}
		s.PoolPath = p.Path != ""
		s.PoolRequired = s.PoolPath || p.SizeMB != 0
	}
	addrs, _ := cfg.AdvertiseAddrs() // the agent reports the error
	if addr, err := netip.ParseAddrPort(addrs.RPC); err == nil {
		s.Addr = addr.Addr()
	}
	return s
}

// Facts holds the information that Gather reads from the machine.
type Facts struct {
	Runc     Runc
	Cgroups  Cgroups
	Pool     Pool
	Restic   Restic
	Ports    []BusyPort
	WebPorts []hostports.Listener // the other programs on ports 80 and 443
	Clock    Clock
	Firewall Firewall
}

// Gather reads the facts that Check needs. Any programs that it runs are stopped when ctx is done.
func Gather(ctx context.Context, s Spec) Facts {
	return Facts{
		Runc: findRunc(s.RuncPath), Cgroups: readCgroups("/sys/fs/cgroup"), Ports: BusyPorts(s), Clock: readClock(),
		Firewall: readFirewall(ctx, s.Addr), Pool: readPool(s), Restic: findRestic(),
		WebPorts: readWebPorts(s),
	}
}

// Check returns the findings for a machine.
func Check(s Spec, f Facts) []api.Finding {
	var out []api.Finding
	if s.Containers {
		out = append(out, checkRunc(f.Runc))
	}
	if s.Tasks {
		out = append(out, checkCgroups(f.Cgroups))
	}
	if f.Pool != (Pool{}) {
		out = append(out, checkPool(s, f.Pool))
	}
	if f.Restic != (Restic{}) {
		out = append(out, checkRestic(f.Restic))
	}
	out = append(out, checkWebPorts(f.WebPorts)...)
	return slices.Concat(out, checkPorts(s, f.Ports), []api.Finding{checkClock(f.Clock)}, checkFirewall(s, f.Firewall))
}

// PreventsStart reports whether the agent cannot start because of a finding.
func PreventsStart(f api.Finding) bool { return f.Check == NamePorts && f.Status == api.FindingFailed }
