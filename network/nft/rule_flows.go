package nft

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

const (
	statusSeenReply = 1 << 1 // IPS_SEEN_REPLY
	statusConfirmed = 1 << 3 // IPS_CONFIRMED, which is set after the first packet
	statusSNAT      = 1 << 4 // IPS_SRC_NAT

	directionOriginal = 0

	// maxRecorded limits the elements of a set with a Timeout.
	maxRecorded = 1024
)

func conntrack(key uint32, more ...byte) Rule {
	return expression("ct", uint32Attr(unix.NFTA_CT_DREG, reg0), uint32Attr(unix.NFTA_CT_KEY, key), more)
}

// Retried matches the packets after the first of a connection that has a translated destination and no reply.
var Retried = Join(conntrack(unix.NFT_CT_STATUS),
	bitwise(native(statusDNAT|statusConfirmed|statusSeenReply), native(0)),
	compare(unix.NFT_CMP_EQ, native(statusDNAT|statusConfirmed)))

// SYN matches the TCP segments that have that flag.
var SYN = Join(Protocol(unix.IPPROTO_TCP), load(reg0, unix.NFT_PAYLOAD_TRANSPORT_HEADER, 13, 1),
	bitwise([]byte{2}, []byte{0}), compare(unix.NFT_CMP_NEQ, []byte{0}))

// FromClient matches the packets that have the direction of their connection's first packet.
var FromClient = Join(conntrack(unix.NFT_CT_DIRECTION), compare(unix.NFT_CMP_EQ, []byte{directionOriginal}))

// ToTranslatedClient matches the replies of the connections whose source has been translated.
var ToTranslatedClient = Join(conntrack(unix.NFT_CT_DIRECTION), compare(unix.NFT_CMP_NEQ, []byte{directionOriginal}),
	conntrack(unix.NFT_CT_STATUS), bitwise(native(statusSNAT), native(0)), compare(unix.NFT_CMP_NEQ, native(0)))

// FlowMarked matches the packets of the connections that have a mark. See Conn.SetMark.
func FlowMarked(mark uint32) Rule {
	return Join(conntrack(unix.NFT_CT_MARK), compare(unix.NFT_CMP_EQ, native(mark)))
}

// AskedIn matches if the destination of a connection before DNAT is in a network.
func AskedIn(net netip.Prefix) Rule { return matchAsked(unix.NFT_CMP_EQ, net) }

// AskedOutside matches if the destination of a connection before DNAT is not in a network.
func AskedOutside(net netip.Prefix) Rule { return matchAsked(unix.NFT_CMP_NEQ, net) }

// NotAsked matches if a set does not contain the destination address and port that a connection had before DNAT. It
// must follow a Protocol that has ports.
func NotAsked(set string) Rule {
	original := func(into, key uint32) Rule {
		return expression("ct", uint32Attr(unix.NFTA_CT_DREG, into), uint32Attr(unix.NFTA_CT_KEY, key),
			attr(unix.NFTA_CT_DIRECTION, []byte{directionOriginal}))
	}
	return Join(original(reg0, unix.NFT_CT_DST_IP), original(reg1, unix.NFT_CT_PROTO_DST),
		matchSet(set, unix.NFT_LOOKUP_F_INV, nil))
}

func matchAsked(op uint32, net netip.Prefix) Rule {
	mask := binary.BigEndian.AppendUint32(nil, ^uint32(0)<<(32-net.Bits()))
	return Join(conntrack(unix.NFT_CT_DST_IP, attr(unix.NFTA_CT_DIRECTION, []byte{directionOriginal})...),
		bitwise(mask, make([]byte, 4)), compare(op, net.Addr().AsSlice()))
}

// Record adds the destination address and port to a set with a Timeout, or renews the element. It must follow a
// Protocol that has ports.
func Record(set string) Rule {
	return Join(loadDestination, expression("dynset", stringAttr(unix.NFTA_DYNSET_SET_NAME, set),
		uint32Attr(unix.NFTA_DYNSET_OP, unix.NFT_DYNSET_OP_UPDATE), uint32Attr(unix.NFTA_DYNSET_SREG_KEY, reg0)))
}
