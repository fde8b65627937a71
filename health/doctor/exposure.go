package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/health/preflight"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/state"
)

// listExposure lists the ports at which this machine accepts traffic, whichever program has them.
func (d *Doctor) listExposure() []api.Finding {
	var sockets []hostports.Socket
	for _, protocol := range []string{"tcp", "udp"} {
		found, err := hostports.Listening(protocol)
		if err != nil {
			return []api.Finding{{Check: preflight.NameExposure, Status: api.FindingSkipped, Message: err.Error()}}
		}
		sockets = append(sockets, found...)
	}

	var all []hostports.Exposure
	for _, l := range hostports.Identify(sockets) {
		e := hostports.Exposure{Addr: l.Addr, Port: l.Port}
		if len(l.Processes) > 0 { // the kernel's own sockets, such as those of tunnels, have none
			e.Owner = l.Program()
		}
		all = append(all, e)
	}
	if d.Client != nil {
		all = append(all, d.Client.RedirectedPorts()...)
	}
	return describeExposure(all)
}

// describeExposure returns a finding for each address that other machines may be able to reach.
func describeExposure(all []hostports.Exposure) (out []api.Finding) {
	slices.SortFunc(all, func(a, b hostports.Exposure) int {
		return cmp.Or(a.Addr.Compare(b.Addr), a.Port.Number-b.Port.Number,
			cmp.Compare(a.Port.Protocol, b.Port.Protocol), cmp.Compare(a.Owner, b.Owner))
	})

	var addrs []netip.Addr
	ports := map[netip.Addr][]string{}
	for _, e := range slices.Compact(all) {
		if e.Addr.IsLoopback() || e.Addr.String() == state.ResolverAddr {
			continue
		}

		text := e.Port.String()
		if e.Owner != "" {
			text += " (" + e.Owner + ")"
		}
		addrs, ports[e.Addr] = append(addrs, e.Addr), append(ports[e.Addr], text)
	}

	for _, addr := range slices.Compact(addrs) {
		where := addr.String()
		if addr == netip.IPv4Unspecified() {
			where = "all IPv4 addresses"
		} else if addr.IsUnspecified() { // /proc does not show whether such a socket refuses IPv4
			where = "all addresses"
		}
		out = append(out, api.Finding{Check: preflight.NameExposure, Status: api.FindingOK,
			Message: fmt.Sprintf("open on %s, unless a firewall drops them: %s", where,
				strings.Join(ports[addr], ", "))})
	}
	return out
}
