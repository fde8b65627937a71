package netview

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/state"
)

// ErrUnroutable is the error of CheckRoutable.
var ErrUnroutable = errors.New("the address is in the pod network, which this node lacks; see `drover health`")

// CheckRoutable returns an error if a connection to address, an IP address and a port, would carry pod traffic outside
// the tunnels. It accepts the unused parts of the range, which may belong to an overlapping network. t may be nil.
func CheckRoutable(t *state.NetTable, address string) error {
	to, _ := netip.ParseAddrPort(address) // a name is checked after it is resolved
	ip := to.Addr().Unmap()
	if t == nil || !t.Unroutable || !t.Range.Contains(ip) {
		return nil
	}

	isService := !ip.Less(state.ServiceAddr(t.Range, 0))
	serves := func(n state.NetNode) bool {
		hasPodNetwork := n.MTU > 0 || n.Key != ""
		return hasPodNetwork && (isService || state.PodPrefix(t.Range, n.Number).Contains(ip))
	}
	isHost := func(n state.NetNode) bool { return n.HostIP == ip && !t.Remote(n.Number) }

	if slices.ContainsFunc(t.Nodes, serves) && !slices.ContainsFunc(t.Nodes, isHost) {
		return ErrUnroutable
	}
	return nil
}
