package netnode

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// A port that belongs to another program behaves as if that program were still listening: the tasks that would open it
// on the host network fail to start, and the pod network does not publish it.

// StaticPortSteps returns the setup step that leaves an allocation's static ports to the programs that had them first.
// It must precede Steps. There is none once a task has run: the ports are then the allocation's, and a listener may be
// a process that the task has started outside of its cgroup.
func (p *Pods) StaticPortSteps(in runtime.StepInput, nodeName string) []runtime.Step {
	if in.Started {
		return nil
	}

	return []runtime.Step{{Name: "static ports", Ensure: func(context.Context) error {
		for _, port := range in.Alloc.Ports {
			isOnlyRoutedTo := port.AllocIP == "" && onlyWaits(in.Group)
			if !isStatic(in.Group, port) || isOnlyRoutedTo {
				continue
			}
			if err := p.checkStaticPort(port, nodeName); err != nil {
				return err
			}
		}
		return nil
	}}}
}

// waitingCommand matches the command lines that keep a task running without doing anything.
var waitingCommand = regexp.MustCompile(`^(\S*/)?((ba|da)?sh -c |busybox )?(exec |while (true|:) ?; do )?` +
	`([\w/]*/)?(sleep [\w.]+|tail -f /dev/null)( ?; done)?$`)

// onlyWaits reports whether no task of a group can listen. Such a group declares a port of the host network to register
// another program as a service. Any other group may just be slow to start, while that program answers its checks.
func onlyWaits(g *state.TaskGroup) bool {
	return !slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return !waitingCommand.MatchString(commandLine(t)) })
}

func commandLine(t state.Task) string {
	var words []string
	for _, key := range []string{"entrypoint", "command", "args"} {
		values, isList := t.Config[key].([]any)
		if !isList && t.Config[key] != nil {
			values = []any{t.Config[key]}
		}
		for _, v := range values {
			words = append(words, strings.Fields(fmt.Sprint(v))...)
		}
	}
	return strings.Join(words, " ")
}

func isStatic(g *state.TaskGroup, port state.AllocPort) bool {
	return slices.ContainsFunc(g.Networks, func(n state.Network) bool {
		return slices.ContainsFunc(n.ReservedPorts, func(p state.Port) bool { return p.Label == port.Label })
	})
}

// checkStaticPort reserves a port for the program that listens on it. It fails if a task would open a reserved port.
func (p *Pods) checkStaticPort(port state.AllocPort, nodeName string) error {
	// A task on the host network with no protocol rarely uses UDP, where a VPN or a DHCP client may have the number.
	needed := []hostports.Port{{Number: port.HostPort, Protocol: cmp.Or(port.Protocol, state.PortTCP)}}
	published := port.AllocIP != ""
	if published && port.Protocol == "" {
		needed = append(needed, hostports.Port{Number: port.HostPort, Protocol: state.PortUDP})
	}

	addr, _ := netip.ParseAddr(port.HostIP) // an invalid address stands for all
	if err := p.reserved.ObserveOnce(needed, addr); err != nil {
		p.log.Warn("cannot reserve the ports of other programs", "error", err)
	}

	program := p.reserved.Owner(needed[0], addr)
	if program == "" || published {
		return nil
	}

	handover := wording.InlineCommand(fmt.Sprintf("ingress take-port %d --node", port.HostPort), "", nodeName)
	return fmt.Errorf("port %s belongs to %s: use another port, or disable that program and run %s; to route requests "+
		"to that program, see docs/reference/ports.md", needed[0], program, handover)
}

func (p *Pods) isReserved(protocol string, addr netip.AddrPort) bool {
	return p.reserved.Owner(hostports.Port{Number: int(addr.Port()), Protocol: protocol}, addr.Addr()) != ""
}

// TakePorts hands ports that belonged to other programs over to allocations, and to the ingress if e is not nil. See
// hostports.Registry.Release.
func (p *Pods) TakePorts(e *Edge, numbers []int) ([]hostports.Reservation, error) {
	release := p.reserved.Release
	if e != nil {
		release = e.TakePorts
	}

	released, err := release(numbers)
	if n, closed := p.Network(); closed == nil {
		n.ReservationsChanged()
	}
	return released, err
}
