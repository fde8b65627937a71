//go:build linux

package preflight

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/network/hostports"
)

// readWebPorts returns the other programs that listen on the ports of the ingress. A serving agent reports its
// reservations instead, which include the programs that are stopped.
func readWebPorts(s Spec) []hostports.Listener {
	if !s.Containers || s.Agent == AgentServing {
		return nil
	}

	var addr netip.Addr
	if s.Addr.IsLoopback() { // the ingress of such an agent listens only there
		addr = s.Addr
	}
	sockets, _ := hostports.Blocking(hostports.WebPorts(), addr) // the agent reports the error
	return slices.DeleteFunc(hostports.Identify(sockets), hostports.Listener.IsDrover)
}

// checkWebPorts warns that the ingress will leave ports to other programs.
func checkWebPorts(listeners []hostports.Listener) []api.Finding {
	var facts, numbers []string
	for _, port := range hostports.WebPorts() {
		if i := slices.IndexFunc(listeners, func(l hostports.Listener) bool { return l.Port == port }); i >= 0 {
			facts = append(facts, fmt.Sprintf("port %s belongs to %s", port, listeners[i].Program()))
			numbers = append(numbers, fmt.Sprint(port.Number))
		}
	}
	if len(facts) == 0 {
		return nil
	}

	f := finding(NameIngress, api.FindingWarning,
		"%s, so the ingress cannot serve routes there", List(facts))
	return []api.Finding{withFix(f, "To keep it, move the ingress to other ports with `drover ingress entrypoint "+
		"set`. To replace it, disable it and run:", "drover ingress take-port "+strings.Join(numbers, " "))}
}
