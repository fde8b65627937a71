package host

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/cause"
)

// maxListed limits the addresses in a message.
const maxListed = 5

// Listeners holds the addresses on which a task listens.
type Listeners struct {
	Addrs   []netip.AddrPort
	Main    bool     // it has no lifecycle block
	Exposed []uint16 // the ports that its image declares
}

// ExplainRefusal returns why a connection to target was refused although the tasks had these listeners, and how to fix
// it. It returns nothing if the listeners do not explain it. A listener on one of the checked ports is known to be
// intended, and so is a target that the image exposes: RabbitMQ, for example, opens its other ports long before.
func ExplainRefusal(target netip.AddrPort, tasks []Listeners, checked []int) (cause.Code, string) {
	var all, samePort []netip.AddrPort
	unchecked := func(a netip.AddrPort) bool { return !slices.Contains(checked, int(a.Port())) }
	mayBeStarting := false
	for _, t := range tasks {
		all = append(all, t.Addrs...)
		decides := t.Main || len(tasks) == 1
		exposed := slices.Contains(t.Exposed, target.Port())
		mayBeStarting = mayBeStarting || exposed || decides && !slices.ContainsFunc(t.Addrs, unchecked)
	}
	for _, a := range all {
		if a.Port() == target.Port() {
			samePort = append(samePort, a)
		}
	}

	subject := "the task"
	if len(tasks) > 1 {
		subject = "the allocation"
	}
	wildcard := netip.AddrPortFrom(netip.IPv4Unspecified(), target.Port())
	if target.Addr().Is6() {
		wildcard = netip.AddrPortFrom(netip.IPv6Unspecified(), target.Port())
	}

	switch {
	case slices.Contains(all, target), slices.Contains(all, wildcard):
		return "", ""
	case len(all) == 0:
		return cause.NotListening, subject + " does not listen on any TCP port yet"
	case len(samePort) > 0:
		return cause.ListensElsewhere, fmt.Sprintf("%s listens on %s%s; make it listen on %s",
			subject, listAddrs(samePort), restriction(samePort), wildcard)
	case mayBeStarting:
		return cause.NotListening, fmt.Sprintf("%s listens on %s, but not yet on port %d",
			subject, listAddrs(all), target.Port())
	case every(all, netip.Addr.IsLoopback) && !target.Addr().IsLoopback():
		return cause.ListensElsewhere, fmt.Sprintf("%s listens on %s%s, not on port %d; make it listen on %s",
			subject, listAddrs(all), restriction(all), target.Port(), wildcard)
	}
	return cause.ListensElsewhere, fmt.Sprintf(
		"%s listens on %s, not on port %d; change the port in the job, or make it listen on %s",
		subject, listAddrs(all), target.Port(), wildcard)
}

// restriction says what keeps clients from reaching addresses that refuse their connections.
func restriction(addrs []netip.AddrPort) string {
	switch {
	case every(addrs, netip.Addr.IsLoopback):
		return " (loopback only)"
	case every(addrs, netip.Addr.Is6):
		return " (IPv6 only)"
	}
	return ""
}

func every(addrs []netip.AddrPort, is func(netip.Addr) bool) bool {
	return !slices.ContainsFunc(addrs, func(a netip.AddrPort) bool { return !is(a.Addr()) })
}

func listAddrs(addrs []netip.AddrPort) string {
	addrs = slices.Compact(slices.SortedFunc(slices.Values(addrs), netip.AddrPort.Compare))

	var texts []string
	for _, a := range addrs[:min(len(addrs), maxListed)] {
		texts = append(texts, a.String())
	}
	if omitted := len(addrs) - maxListed; omitted > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(texts, ", "), omitted)
	}
	return strings.Join(texts, ", ")
}
