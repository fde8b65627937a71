package nft

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Rule is a list of expressions. Evaluation stops at the first one that does not match. Expressions operate on
// four-byte registers, and use the first register unless noted otherwise.
type Rule []byte

const (
	reg0 = unix.NFT_REG32_00
	reg1 = unix.NFT_REG32_01
	reg2 = unix.NFT_REG32_02
	reg3 = unix.NFT_REG32_03

	verdictGoto = ^uint32(3) // NFT_GOTO, which is -4
)

// Field is the offset of a field in the IP header.
type Field uint32

// The address fields of a packet.
const (
	Source      Field = 12
	Destination Field = 16
)

func expression(name string, attrs ...[]byte) Rule {
	return nest(unix.NFTA_LIST_ELEM, stringAttr(unix.NFTA_EXPR_NAME, name), nest(unix.NFTA_EXPR_DATA, attrs...))
}

// Join concatenates parts into one rule.
func Join(parts ...Rule) Rule { return slices.Concat(parts...) }

func load(into, base, offset, size uint32) Rule {
	return expression("payload", uint32Attr(unix.NFTA_PAYLOAD_DREG, into), uint32Attr(unix.NFTA_PAYLOAD_BASE, base),
		uint32Attr(unix.NFTA_PAYLOAD_OFFSET, offset), uint32Attr(unix.NFTA_PAYLOAD_LEN, size))
}

func loadAddress(into uint32, f Field) Rule {
	return load(into, unix.NFT_PAYLOAD_NETWORK_HEADER, uint32(f), 4)
}

func meta(key uint32) Rule {
	return expression("meta", uint32Attr(unix.NFTA_META_DREG, reg0), uint32Attr(unix.NFTA_META_KEY, key))
}

func dataAttr(kind int, v []byte) []byte { return nest(kind, attr(unix.NFTA_DATA_VALUE, v)) }

func compare(op uint32, v []byte) Rule {
	return expression("cmp", uint32Attr(unix.NFTA_CMP_SREG, reg0), uint32Attr(unix.NFTA_CMP_OP, op),
		dataAttr(unix.NFTA_CMP_DATA, v))
}

// bitwise ANDs the register with mask and then XORs it with xor.
func bitwise(mask, xor []byte) Rule {
	return expression("bitwise", uint32Attr(unix.NFTA_BITWISE_SREG, reg0), uint32Attr(unix.NFTA_BITWISE_DREG, reg0),
		uint32Attr(unix.NFTA_BITWISE_LEN, uint32(len(mask))), dataAttr(unix.NFTA_BITWISE_MASK, mask),
		dataAttr(unix.NFTA_BITWISE_XOR, xor))
}

// Protocol matches packets of a transport protocol, such as unix.IPPROTO_TCP.
func Protocol(p byte) Rule {
	return Join(meta(unix.NFT_META_L4PROTO), compare(unix.NFT_CMP_EQ, []byte{p}))
}

// NotProtocol matches the packets of all other transport protocols.
func NotProtocol(p byte) Rule {
	return Join(meta(unix.NFT_META_L4PROTO), compare(unix.NFT_CMP_NEQ, []byte{p}))
}

// ToAny matches if a set contains the destination port. It must follow a Protocol that has ports.
func ToAny(set string) Rule {
	return Join(load(reg0, unix.NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2), matchSet(set, 0, nil))
}

// To matches packets with a destination port. It must follow a Protocol that has ports.
func To(port uint16) Rule { return matchPort(2, port) }

// SourcePort matches packets with a source port. It must follow a Protocol that has ports.
func SourcePort(port uint16) Rule { return matchPort(0, port) }

func matchPort(offset uint32, port uint16) Rule {
	return Join(load(reg0, unix.NFT_PAYLOAD_TRANSPORT_HEADER, offset, 2),
		compare(unix.NFT_CMP_EQ, binary.BigEndian.AppendUint16(nil, port)))
}

// OutBy matches packets whose output interface is link.
func OutBy(link string) Rule {
	return Join(meta(unix.NFT_META_OIFNAME), compare(unix.NFT_CMP_EQ, linkName(link)))
}

// NotOutBy matches packets whose output interface is not link.
func NotOutBy(link string) Rule {
	return Join(meta(unix.NFT_META_OIFNAME), compare(unix.NFT_CMP_NEQ, linkName(link)))
}

// NotOutByPrefix matches packets whose output interface has a name that does not start with prefix.
func NotOutByPrefix(prefix string) Rule {
	return Join(meta(unix.NFT_META_OIFNAME), compare(unix.NFT_CMP_NEQ, []byte(prefix)))
}

// InBy matches packets whose input interface is link.
func InBy(link string) Rule {
	return Join(meta(unix.NFT_META_IIFNAME), compare(unix.NFT_CMP_EQ, linkName(link)))
}

// InByPrefix matches packets whose input interface has a name that starts with prefix.
func InByPrefix(prefix string) Rule {
	return Join(meta(unix.NFT_META_IIFNAME), compare(unix.NFT_CMP_EQ, []byte(prefix)))
}

// Received matches the packets that have an input interface, and so not those that the machine sends.
var Received = Join(meta(unix.NFT_META_IIF), compare(unix.NFT_CMP_NEQ, native(0)))

// NotInBy matches packets whose input interface is not link.
func NotInBy(link string) Rule {
	return Join(meta(unix.NFT_META_IIFNAME), compare(unix.NFT_CMP_NEQ, linkName(link)))
}

func linkName(s string) []byte { return append([]byte(s), make([]byte, unix.IFNAMSIZ-len(s))...) }

// In matches if an address is in a network.
func In(f Field, net netip.Prefix) Rule { return matchPrefix(unix.NFT_CMP_EQ, f, net) }

// NotIn matches if an address is not in a network.
func NotIn(f Field, net netip.Prefix) Rule { return matchPrefix(unix.NFT_CMP_NEQ, f, net) }

func matchPrefix(op uint32, f Field, net netip.Prefix) Rule {
	mask := binary.BigEndian.AppendUint32(nil, ^uint32(0)<<(32-net.Bits()))
	return Join(loadAddress(reg0, f), bitwise(mask, make([]byte, 4)), compare(op, net.Addr().AsSlice()))
}

// Known matches if a set contains the concatenation of the fields.
func Known(set string, fields ...Field) Rule { return matchSet(set, 0, fields) }

// Unknown matches if a set does not contain the concatenation of the fields.
func Unknown(set string, fields ...Field) Rule { return matchSet(set, unix.NFT_LOOKUP_F_INV, fields) }

func matchSet(set string, flags uint32, fields []Field) Rule {
	var r Rule
	for i, f := range fields {
		r = append(r, loadAddress(reg0+uint32(i), f)...)
	}
	return append(r, expression("lookup", stringAttr(unix.NFTA_LOOKUP_SET, set), uint32Attr(unix.NFTA_LOOKUP_SREG,
		reg0),
		uint32Attr(unix.NFTA_LOOKUP_FLAGS, flags))...)
}

// loadDestination loads the destination address and port.
var loadDestination = Join(loadAddress(reg0, Destination), load(reg1, unix.NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2))

// lookup looks up the key that starts at the first register in a map, and stores the value in the register into.
func lookup(set string, into uint32) Rule {
	return expression("lookup", stringAttr(unix.NFTA_LOOKUP_SET, set), uint32Attr(unix.NFTA_LOOKUP_SREG, reg0),
		uint32Attr(unix.NFTA_LOOKUP_DREG, into))
}

// NotTo matches if a set does not contain the destination address and port.
func NotTo(set string) Rule { return Join(loadDestination, matchSet(set, unix.NFT_LOOKUP_F_INV, nil)) }

// KnownPort matches if a set contains the source or the destination, with its port. It must follow a Protocol that has
// ports.
func KnownPort(set string, f Field) Rule {
	key := loadDestination
	if f == Source {
		key = Join(loadAddress(reg0, Source), load(reg1, unix.NFT_PAYLOAD_TRANSPORT_HEADER, 0, 2))
	}
	return Join(key, matchSet(set, 0, nil))
}

// KnownPair matches if a set contains the concatenation of a field, the destination address and the destination port.
// It must follow a Protocol that has ports.
func KnownPair(set string, f Field) Rule {
	return Join(loadAddress(reg0, f), loadAddress(reg1, Destination),
		load(reg2, unix.NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2), matchSet(set, 0, nil))
}

// Ask looks up the destination address and port in a verdict map, and applies the verdict.
func Ask(set string) Rule { return Join(loadDestination, lookup(set, unix.NFT_REG_VERDICT)) }

func verdict(code uint32) Rule {
	return expression("immediate", uint32Attr(unix.NFTA_IMMEDIATE_DREG, unix.NFT_REG_VERDICT),
		nest(unix.NFTA_IMMEDIATE_DATA, nest(unix.NFTA_DATA_VERDICT, uint32Attr(unix.NFTA_VERDICT_CODE, code))))
}

func reject(kind uint32, code byte) Rule {
	return expression("reject", uint32Attr(unix.NFTA_REJECT_TYPE, kind), attr(unix.NFTA_REJECT_ICMP_CODE, []byte{code}))
}

// Led matches connections whose destination has been translated (ct status dnat).
var Led = Join(expression("ct", uint32Attr(unix.NFTA_CT_DREG, reg0), uint32Attr(unix.NFTA_CT_KEY, unix.NFT_CT_STATUS)),
	bitwise(native(statusDNAT), native(0)), compare(unix.NFT_CMP_NEQ, native(0)))

const statusDNAT = 1 << 5 // IPS_DST_NAT

// Begun matches packets of established and related connections.
var Begun = Join(expression("ct", uint32Attr(unix.NFTA_CT_DREG, reg0), uint32Attr(unix.NFTA_CT_KEY, unix.NFT_CT_STATE)),
	bitwise(native(stateEstablished), native(0)), compare(unix.NFT_CMP_NEQ, native(0)))

// NotBegun matches all other packets.
var NotBegun = Join(conntrack(unix.NFT_CT_STATE), bitwise(native(stateEstablished), native(0)),
	compare(unix.NFT_CMP_EQ, native(0)))

// Reply matches packets that travel toward the side that has opened their connection.
var Reply = Join(
	expression("ct", uint32Attr(unix.NFTA_CT_DREG, reg0), uint32Attr(unix.NFTA_CT_KEY, unix.NFT_CT_DIRECTION)),
	compare(unix.NFT_CMP_EQ, []byte{1}))

// Invalid matches packets that conntrack cannot assign to a connection, such as a segment outside the TCP window.
var Invalid = Join(
	expression("ct", uint32Attr(unix.NFTA_CT_DREG, reg0), uint32Attr(unix.NFTA_CT_KEY, unix.NFT_CT_STATE)),
	bitwise(native(stateInvalid), native(0)), compare(unix.NFT_CMP_NEQ, native(0)))

const (
	stateInvalid     = 1 << 0
	stateEstablished = 1<<1 | 1<<2 // established, related
)

// HasSocket matches incoming packets for which a local socket exists. Loading any property of the socket ends the rule
// if there is none.
var HasSocket = expression("socket", uint32Attr(socketKey, socketTransparent), uint32Attr(socketRegister, reg0))

const (
	socketKey         = 1 // NFTA_SOCKET_KEY
	socketRegister    = 2 // NFTA_SOCKET_DREG
	socketTransparent = 0 // NFT_SOCKET_TRANSPARENT
)

// HostPart matches if the last size bits of an address equal want.
func HostPart(f Field, size int, want uint32) Rule {
	mask := binary.BigEndian.AppendUint32(nil, 1<<size-1)
	return Join(loadAddress(reg0, f), bitwise(mask, make([]byte, 4)),
		compare(unix.NFT_CMP_EQ, binary.BigEndian.AppendUint32(nil, want)))
}

// Verdicts and other actions on packets.
var (
	Drop        = verdict(0)
	Accept      = verdict(1)
	Return      = verdict(^uint32(4)) // in a base chain, continues with the next chain
	Reset       = reject(unix.NFT_REJECT_TCP_RST, 0)
	Unreachable = reject(unix.NFT_REJECT_ICMP_UNREACH, 3) // ICMP port unreachable
	// NoTrack exempts packets from connection tracking.
	NoTrack = expression("notrack")
	// Masquerade translates the source address to that of the output interface.
	Masquerade = expression("masq", uint32Attr(unix.NFTA_MASQ_FLAGS, unix.NF_NAT_RANGE_PROTO_RANDOM_FULLY))

	// Clamp limits the MSS of a new TCP connection to the path MTU.
	Clamp = Join(SYN,
		expression("rt", uint32Attr(unix.NFTA_RT_DREG, reg0), uint32Attr(unix.NFTA_RT_KEY, unix.NFT_RT_TCPMSS)),
		expression("byteorder", uint32Attr(unix.NFTA_BYTEORDER_SREG, reg0), uint32Attr(unix.NFTA_BYTEORDER_DREG, reg0),
			uint32Attr(unix.NFTA_BYTEORDER_OP, unix.NFT_BYTEORDER_HTON), uint32Attr(unix.NFTA_BYTEORDER_LEN, 2),
			uint32Attr(unix.NFTA_BYTEORDER_SIZE, 2)),
		expression("exthdr", uint32Attr(unix.NFTA_EXTHDR_OP, unix.NFT_EXTHDR_OP_TCPOPT),
			attr(unix.NFTA_EXTHDR_TYPE, []byte{2}), // MSS
			uint32Attr(unix.NFTA_EXTHDR_OFFSET, 2), uint32Attr(unix.NFTA_EXTHDR_LEN, 2),
			uint32Attr(unix.NFTA_EXTHDR_SREG, reg0)))
)

// MarkIfUnmarked gives a mark to the packets that have none.
func MarkIfUnmarked(m uint32) Rule {
	return Join(meta(unix.NFT_META_MARK), compare(unix.NFT_CMP_EQ, native(0)), immediate(reg0, native(m)),
		expression("meta", uint32Attr(unix.NFTA_META_SREG, reg0), uint32Attr(unix.NFTA_META_KEY, unix.NFT_META_MARK)))
}

// From translates the source address of a connection (SNAT).
func From(a netip.Addr) Rule { return translate(unix.NFT_NAT_SNAT, a) }

// Lead translates the destination address of a connection (DNAT), and keeps the port.
func Lead(a netip.Addr) Rule { return translate(unix.NFT_NAT_DNAT, a) }

// LeadTo translates the destination address and port of a connection (DNAT).
func LeadTo(to netip.AddrPort) Rule {
	return Join(immediate(reg0, to.Addr().AsSlice()), immediate(reg1, binary.BigEndian.AppendUint16(nil, to.Port())),
		dnatToRegisters)
}

// dnatToRegisters translates the destination to the address in the first register and the port in the second.
var dnatToRegisters = expression("nat", uint32Attr(unix.NFTA_NAT_TYPE, unix.NFT_NAT_DNAT),
	uint32Attr(unix.NFTA_NAT_FAMILY, unix.NFPROTO_IPV4), uint32Attr(unix.NFTA_NAT_REG_ADDR_MIN, reg0),
	uint32Attr(unix.NFTA_NAT_REG_PROTO_MIN, reg1))

func immediate(into uint32, v []byte) Rule {
	return expression("immediate", uint32Attr(unix.NFTA_IMMEDIATE_DREG, into), dataAttr(unix.NFTA_IMMEDIATE_DATA, v))
}

func translate(kind uint32, a netip.Addr) Rule {
	return Join(immediate(reg0, a.AsSlice()), translateToRegister(kind))
}

func translateToRegister(kind uint32) Rule {
	return expression("nat", uint32Attr(unix.NFTA_NAT_TYPE, kind), uint32Attr(unix.NFTA_NAT_FAMILY, unix.NFPROTO_IPV4),
		uint32Attr(unix.NFTA_NAT_REG_ADDR_MIN, reg0))
}

// MapAddress translates the destination address to its value in a map, and keeps the port.
func MapAddress(set string) Rule {
	return Join(loadAddress(reg0, Destination), lookup(set, reg0), translateToRegister(unix.NFT_NAT_DNAT))
}

// MapPort translates the destination address and port to their value in a map. It must follow a Protocol that has
// ports.
func MapPort(set string) Rule { return Join(loadDestination, lookup(set, reg0), dnatToRegisters) }

// Pick load-balances a connection. It looks up the destination address, the port and a slot number below n in a map,
// and translates the destination to the result. The slot is random, or a hash of the client's address if sticky is set.
func Pick(set string, n int, sticky bool) Rule {
	slot := expression("numgen", uint32Attr(unix.NFTA_NG_DREG, reg2), uint32Attr(unix.NFTA_NG_MODULUS, uint32(n)),
		uint32Attr(unix.NFTA_NG_TYPE, unix.NFT_NG_RANDOM), uint32Attr(unix.NFTA_NG_OFFSET, 0))
	if sticky {
		slot = Join(loadAddress(reg3, Source), expression("hash", uint32Attr(unix.NFTA_HASH_SREG, reg3),
			uint32Attr(unix.NFTA_HASH_DREG, reg2), uint32Attr(unix.NFTA_HASH_LEN, 4), uint32Attr(unix.NFTA_HASH_MODULUS,
				uint32(n)),
			uint32Attr(unix.NFTA_HASH_SEED, 1), uint32Attr(unix.NFTA_HASH_TYPE, unix.NFT_HASH_JENKINS)))
	}
	return Join(loadDestination, slot, lookup(set, reg0), dnatToRegisters)
}
