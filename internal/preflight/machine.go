package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
)

// Names of checks. Scripts compare them.
const (
	NameRunc         = "runc"
	NameCgroups      = "cgroups"
	NamePorts        = "ports"
	NameClock        = "clock"
	NameFirewall     = "firewall"
	NameAgent        = "agent"
	NameLeader       = "leader"
	NameReachability = "reachability"
	NameSkew         = "clock-skew"
)

// AgentState says who may hold the agent's ports.
type AgentState int

// Values of AgentState.
const (
	AgentStopped AgentState = iota // the ports must be free
	AgentRunning                   // an agent is running or starting, and reports a conflict itself
	AgentServing                   // this process listens on them
)

// Spec is what an agent needs of its machine.
type Spec struct {
	Listeners  []Port
	PodPorts   []Port
	Tasks      bool // it runs tasks
	Containers bool
	RuncPath   string
	Addr       netip.Addr   // at which others reach it; invalid if unknown
	Peers      []netip.Addr // of other nodes, as far as they are known
	Agent      AgentState
}

// SpecOf derives a Spec from an agent's configuration.
func SpecOf(cfg config.Config) Spec {
	s := Spec{Listeners: listeners(cfg), Tasks: cfg.Client.Enabled, RuncPath: cfg.Drivers.RuncPath}
	s.Containers = s.Tasks && (len(cfg.Drivers.Enabled) == 0 || slices.ContainsFunc(cfg.Drivers.Enabled,
		func(name string) bool { return runtime.CanonicalDriver(name) == "containerd" }))
	if s.Tasks && cfg.Network.Transport != config.TransportRouted {
		s.PodPorts = podPorts()
	}
	addrs, _ := cfg.AdvertiseAddrs() // the agent reports the error
	if addr, err := netip.ParseAddrPort(addrs.RPC); err == nil {
		s.Addr = addr.Addr()
	}
	return s
}

// Facts are what Gather has read.
type Facts struct {
	Runc     Runc
	Cgroups  Cgroups
	Ports    []BusyPort
	Clock    Clock
	Firewall Firewall
}

// Gather reads the facts that Check needs. ctx limits the programs that it runs.
func Gather(ctx context.Context, s Spec) Facts {
	return Facts{
		Runc: findRunc(s.RuncPath), Cgroups: readCgroups("/sys/fs/cgroup"), Ports: BusyPorts(s), Clock: readClock(),
		Firewall: readFirewall(ctx, s.Addr),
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
	return slices.Concat(out, checkPorts(s, f.Ports), []api.Finding{checkClock(f.Clock)}, checkFirewall(s, f.Firewall))
}

// PreventsStart reports whether the agent cannot start because of a finding.
func PreventsStart(f api.Finding) bool { return f.Check == NamePorts && f.Status == api.FindingFailed }

func finding(check, status, format string, args ...any) api.Finding {
	return api.Finding{Check: check, Status: status, Message: fmt.Sprintf(format, args...)}
}

func withFix(f api.Finding, fix string, commands ...string) api.Finding {
	f.Fix, f.Commands = fix, commands
	return f
}

// maxListed limits the items that a message names.
const maxListed = 8

// List joins items for a message: "a, b and c".
func List[T any](items []T) string {
	var words []string
	for _, x := range items[:min(len(items), maxListed)] {
		words = append(words, fmt.Sprint(x))
	}
	if n := len(items) - len(words); n > 0 {
		words = append(words, fmt.Sprintf("%d more", n))
	}
	if last := len(words) - 1; last > 0 {
		return strings.Join(words[:last], ", ") + " and " + words[last]
	}
	return strings.Join(words, "")
}

func appendNew[T comparable](list []T, x T) []T {
	if slices.Contains(list, x) {
		return list
	}
	return append(list, x)
}
