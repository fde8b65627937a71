package edge

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"

	"github.com/drover-io/drover/network/hostports"
)

var errOtherAgent = errors.New("a machine has only one DNS address: run one agent per machine, or run this agent in " +
	"a separate network namespace")

// describePortConflict replaces an "address in use" error with one that names the process that uses the port.
func describePortConflict(err error, addr netip.AddrPort) error {
	var op *net.OpError
	if !errors.As(err, &op) || !errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	process := findListener(op.Net, addr)
	if addr.Port() != dnsPort {
		process = strings.Replace(process, processName, processName+" of another agent", 1)
		return fmt.Errorf("%s is using port %d (%s): stop it, or configure it to use another port",
			cmp.Or(process, "another program"), addr.Port(),
			op.Net)
	}
	if strings.HasPrefix(process, "drover") { // an edge, or an agent that has not started its edge yet
		return fmt.Errorf("%s of another agent already serves DNS at %s, and %w", process, addr.Addr(), errOtherAgent)
	}
	if process == "" {
		process = "another program"
	}
	return fmt.Errorf("%s is using port %d of %s (%s): stop it, or configure it to listen only on specific addresses",
		process,
		addr.Port(), addr.Addr(), op.Net)
}

// findListener describes the process that listens on an address or on the wildcard address. If both an agent and its
// edge have the socket, it describes the edge. It returns "" if the process cannot be found.
func findListener(network string, at netip.AddrPort) (process string) {
	port := hostports.Port{Number: int(at.Port()), Protocol: network}
	sockets, _ := hostports.Blocking([]hostports.Port{port}, at.Addr()) // the conflict is reported without a name
	for _, l := range hostports.Identify(sockets) {
		for _, p := range l.Processes {
			if process == "" || p.Name == processName {
				process = fmt.Sprintf("%s (process %d)", p.Name, p.PID)
			}
		}
	}
	return process
}
