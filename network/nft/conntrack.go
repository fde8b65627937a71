package nft

import (
	"encoding/binary"
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Conntrack constants that package unix lacks.
const (
	subsysConntrack  = 1 // NFNL_SUBSYS_CTNETLINK
	getConnection    = 1
	deleteConnection = 2

	attrTupleOrig, attrTupleReply, attrFilter = 1, 2, 25
	tupleIP, tupleProto                       = 1, 2
	ipSource, ipDestination                   = 1, 2
	protoNumber                               = 1
	protoSource, protoDestination             = 2, 3
	bySource, byProtocol                      = 1 << 0, 1 << 3
)

// Flow is a conntrack entry, which makes all packets of a connection take the same path as the first.
type Flow struct {
	Asked    netip.AddrPort // the original destination
	Answered netip.AddrPort // the source of the replies, which is the destination after DNAT
}

// ForgetUDP deletes the UDP conntrack entries for which stale returns true, so that their next packet is translated
// again. Otherwise a client that keeps sending would stay bound to an endpoint that no longer exists.
func (c *Conn) ForgetUDP(stale func(Flow) bool) error {
	udp := nest(tupleProto, attr(protoNumber, []byte{unix.IPPROTO_UDP}))
	return c.deleteFlows(attrTupleOrig, byProtocol, udp, stale)
}

// ForgetHost deletes all conntrack entries that involve an address.
func (c *Conn) ForgetHost(a netip.Addr) error {
	from := nest(tupleIP, attr(ipSource, a.AsSlice()))
	all := func(Flow) bool { return true }
	return errors.Join(c.deleteFlows(attrTupleOrig, bySource, from, all), c.deleteFlows(attrTupleReply, bySource, from,
		all))
}

// deleteFlows deletes the matching entries for which stale returns true. The kernel filters them by one field of one
// direction, because there may be hundreds of thousands.
func (c *Conn) deleteFlows(direction int, by uint32, part []byte, stale func(Flow) bool) error {
	var flags [2]uint32
	flags[direction-1] = by
	var deletions [][]byte
	filter := nest(attrFilter, attr(1, native(flags[0])), attr(2, native(flags[1])))
	request := message(subsysConntrack<<8|getConnection, unix.NLM_F_DUMP, unix.AF_INET, nest(direction, part), filter)
	for m, err := range c.query(request) {
		if err != nil {
			return err
		}
		if stale(Flow{
			Asked:    tupleAddr(findAttr(m.attrs, attrTupleOrig), ipDestination, protoDestination),
			Answered: tupleAddr(findAttr(m.attrs, attrTupleReply), ipSource, protoSource),
		}) {
			// The entry is named by the tuple that matched. Before the deletion, a client may use the same port for a
			// new connection to the same service, which has the same original tuple but another endpoint.
			tuple := nest(direction, findAttr(m.attrs, direction))
			deletions = append(deletions, message(subsysConntrack<<8|deleteConnection, 0, unix.AF_INET, tuple))
		}
	}
	for _, d := range deletions {
		for _, err := range c.query(d) {
			if err != nil && !errors.Is(err, unix.ENOENT) { // the entry has already expired
				return err
			}
		}
	}
	return nil
}

func tupleAddr(tuple []byte, ip, port int) netip.AddrPort {
	a, _ := netip.AddrFromSlice(findAttr(tuple, tupleIP, ip))
	var p uint16
	if b := findAttr(tuple, tupleProto, port); len(b) == 2 {
		p = binary.BigEndian.Uint16(b)
	}
	return netip.AddrPortFrom(a, p)
}
