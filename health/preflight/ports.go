//go:build linux

package preflight

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// Port is a port that a node listens on.
type Port struct {
	Addr     netip.AddrPort
	Protocol string // "tcp" or "udp"
	Purpose  string // an api.Purpose constant
	setting  string // flag or key that changes the port; for the pod network, the link that holds it
}

// String returns the port in firewall notation, such as "4647/tcp".
func (p Port) String() string { return fmt.Sprintf("%d/%s", p.Addr.Port(), p.Protocol) }

func listeners(cfg config.Config) []Port {
	var out []Port
	add := func(addr, protocol, purpose, setting string) {
		if addrPort, err := netip.ParseAddrPort(addr); err == nil && addrPort.Port() != 0 {
			out = append(out, Port{addrPort, protocol, purpose, setting})
		}
	}
	bind := cfg.BindAddrs()
	add(bind.HTTP, "tcp", api.PurposeAPI, "--http-port")
	add(bind.RPC, "tcp", api.PurposeRPC, "--rpc-port")
	add(bind.Serf, "tcp", api.PurposeGossip, "--serf-port")
	add(bind.Serf, "udp", api.PurposeGossip, "--serf-port")
	add(cfg.BindNomad(), "tcp", api.PurposeAPI, "nomad_addr")
	return out
}

func podPorts() []Port {
	all := netip.IPv4Unspecified()
	return []Port{
		{netip.AddrPortFrom(all, state.OverlayPort), "udp", api.PurposeOverlay, "drover0"},
		{netip.AddrPortFrom(all, state.EncryptedOverlayPort), "udp", api.PurposeWireGuard, "drover1"},
	}
}

// BusyPort is a port that cannot be opened.
type BusyPort struct {
	Port
	Holder string // process that holds the port, as in "nginx (PID 7)"; "" if unknown
	Err    error  // why the port cannot be opened; nil if it is in use
}

// BusyPorts returns the ports of a Spec that the agent could not open.
func BusyPorts(s Spec) []BusyPort {
	ports := slices.DeleteFunc(slices.Clone(s.PodPorts), func(p Port) bool {
		_, err := net.InterfaceByName(p.setting) // Drover's links outlive the agent
		return err == nil
	})
	if s.Agent == AgentStopped {
		ports = slices.Concat(s.Listeners, ports)
	}
	var out []BusyPort
	for _, p := range ports {
		inodes := socketsOn(p)
		if len(inodes) == 0 && p.Addr.Addr().IsUnspecified() && p.Addr.Port() >= 1024 {
			continue // binding it, however briefly, could make a starting agent fail
		}
		switch err := tryListen(p); {
		case errors.Is(err, syscall.EADDRINUSE):
			out = append(out, BusyPort{Port: p, Holder: holderOf(inodes)})
		case errors.Is(err, syscall.EADDRNOTAVAIL):
			out = append(out, BusyPort{Port: p, Err: syscall.EADDRNOTAVAIL})
		case errors.Is(err, syscall.EACCES):
			out = append(out, BusyPort{Port: p, Err: syscall.EACCES})
		}
	}
	return out
}

func tryListen(p Port) (err error) {
	var l io.Closer
	if p.Protocol == "tcp" {
		l, err = net.Listen("tcp", p.Addr.String())
	} else {
		l, err = net.ListenPacket("udp", p.Addr.String())
	}
	if err != nil {
		return err
	}
	return l.Close()
}

// socketsOn returns the inodes of the sockets that are bound to a port, on any address.
func socketsOn(p Port) (inodes []string) {
	const timeWait = "06"
	for _, table := range []string{p.Protocol, p.Protocol + "6"} {
		text, _ := os.ReadFile("/proc/net/" + table) // absent without IPv6
		for line := range strings.Lines(string(text)) {
			f := strings.Fields(line)
			if len(f) > 9 && strings.HasSuffix(f[1], fmt.Sprintf(":%04X", p.Addr.Port())) && f[3] != timeWait {
				inodes = append(inodes, f[9])
			}
		}
	}
	return inodes
}

// holderOf returns the name and PID of a process that has one of the sockets open, or "" if it finds none.
func holderOf(inodes []string) string {
	fds, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	for _, fd := range fds {
		target, _ := os.Readlink(fd)
		inode, isSocket := strings.CutPrefix(strings.TrimSuffix(target, "]"), "socket:[")
		if !isSocket || !slices.Contains(inodes, inode) {
			continue
		}
		dir := filepath.Dir(filepath.Dir(fd))
		if name, err := os.ReadFile(dir + "/comm"); err == nil {
			return fmt.Sprintf("%s (PID %s)", strings.TrimSpace(string(name)), filepath.Base(dir))
		}
	}
	return ""
}

func checkPorts(s Spec, busy []BusyPort) []api.Finding {
	var out []api.Finding
	for _, b := range busy {
		f := checkBusyPort(b)
		if !slices.ContainsFunc(out, func(x api.Finding) bool { return x.Message == f.Message }) {
			out = append(out, f)
		}
	}
	switch {
	case len(out) > 0:
		return out
	case s.Agent == AgentRunning:
		return []api.Finding{finding(NamePorts, api.FindingSkipped, "an agent is running")}
	case s.Agent == AgentServing:
		return []api.Finding{finding(NamePorts, api.FindingOK, "the agent listens on %s", List(s.Listeners))}
	}
	return []api.Finding{finding(NamePorts, api.FindingOK, "%s are free", List(s.Listeners))}
}

func checkBusyPort(b BusyPort) api.Finding {
	if errors.Is(b.Err, syscall.EADDRNOTAVAIL) {
		return withFix(finding(NamePorts, api.FindingFailed, "%s is not an address of this machine", b.Addr.Addr()),
			"Change --bind (bind_addr or addresses in the configuration) to one of these:", "ip -brief address")
	}
	if b.Err != nil {
		return withFix(finding(NamePorts, api.FindingFailed, "cannot listen on port %s (%s): %v", b.Port, b.Purpose,
			b.Err), "Run the agent as root, or choose a port above 1023 with "+b.setting+".")
	}
	holder, commands := b.Holder, []string(nil)
	if holder == "" {
		holder = "another program"
		commands = []string{fmt.Sprintf("ss -anp --%s 'sport = :%d'", b.Protocol, b.Addr.Port())}
	}
	f := finding(NamePorts, api.FindingFailed, "port %s (%s) is already in use by %s", b.Port, b.Purpose, holder)
	if b.forPods() {
		f.Status = api.FindingWarning
		f.Message = f.Message + ", so the pod network cannot use it"
		return withFix(f, "Stop that program or move it to another port.", commands...)
	}
	return withFix(f, "Stop that program, or choose another port with "+b.setting+".", commands...)
}

func (p Port) forPods() bool {
	return p.Purpose == api.PurposeOverlay || p.Purpose == api.PurposeWireGuard
}
