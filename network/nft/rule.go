package nft

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Rule is a list of expressions; the first that does not hold ends it. They work on registers of four bytes, and what
// does not say otherwise takes the first.
type Rule []byte

const (
	first  = unix.NFT_REG32_00
	second = unix.NFT_REG32_01
	third  = unix.NFT_REG32_02
	fourth = unix.NFT_REG32_03

	goTo = ^uint32(3) // -4
)

// Field is a part of a packet's header.
type Field uint32

// Addresses of a packet.
const (
	Source      Field = 12
	Destination Field = 16
)

func expression(name string, attrs ...[]byte) Rule {
	return nest(unix.NFTA_LIST_ELEM, text(unix.NFTA_EXPR_NAME, name), nest(unix.NFTA_EXPR_DATA, attrs...))
}

// Join makes one rule of parts.
func Join(parts ...Rule) Rule { return slices.Concat(parts...) }

func load(into, base, offset, size uint32) Rule {
	return expression("payload", num(unix.NFTA_PAYLOAD_DREG, into), num(unix.NFTA_PAYLOAD_BASE, base),
		num(unix.NFTA_PAYLOAD_OFFSET, offset), num(unix.NFTA_PAYLOAD_LEN, size))
}

func address(into uint32, f Field) Rule {
	return load(into, unix.NFT_PAYLOAD_NETWORK_HEADER, uint32(f), 4)
}

func meta(key uint32) Rule {
	return expression("meta", num(unix.NFTA_META_DREG, first), num(unix.NFTA_META_KEY, key))
}

func value(kind int, v []byte) []byte { return nest(kind, attr(unix.NFTA_DATA_VALUE, v)) }

func compare(op uint32, v []byte) Rule {
	return expression("cmp", num(unix.NFTA_CMP_SREG, first), num(unix.NFTA_CMP_OP, op), value(unix.NFTA_CMP_DATA, v))
}

// bits keeps those of mask and flips those of xor.
func bits(mask, xor []byte) Rule {
	return expression("bitwise", num(unix.NFTA_BITWISE_SREG, first), num(unix.NFTA_BITWISE_DREG, first),
		num(unix.NFTA_BITWISE_LEN, uint32(len(mask))), value(unix.NFTA_BITWISE_MASK, mask),
		value(unix.NFTA_BITWISE_XOR, xor))
}

// Protocol holds for packets of one, such as unix.IPPROTO_TCP.
func Protocol(p byte) Rule {
	return Join(meta(unix.NFT_META_L4PROTO), compare(unix.NFT_CMP_EQ, []byte{p}))
}

// To holds for packets to a port. It stands behind a Protocol that has ports.
func To(port uint16) Rule {
	return Join(load(first, unix.NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2),
		compare(unix.NFT_CMP_EQ, binary.BigEndian.AppendUint16(nil, port)))
}

// OutBy holds for packets that leave by a link.
func OutBy(link string) Rule {
	return Join(meta(unix.NFT_META_OIFNAME), compare(unix.NFT_CMP_EQ, linkName(link)))
}

// NotOutBy holds for packets that do not leave by a link.
func NotOutBy(link string) Rule {
	return Join(meta(unix.NFT_META_OIFNAME), compare(unix.NFT_CMP_NEQ, linkName(link)))
}

// NotInBy holds for packets that did not come in by a link.
func NotInBy(link string) Rule {
	return Join(meta(unix.NFT_META_IIFNAME), compare(unix.NFT_CMP_NEQ, linkName(link)))
}

func linkName(s string) []byte { return append([]byte(s), make([]byte, unix.IFNAMSIZ-len(s))...) }

// In holds when an address is one of a network.
func In(f Field, net netip.Prefix) Rule { return within(unix.NFT_CMP_EQ, f, net) }

// NotIn holds when it is not.
func NotIn(f Field, net netip.Prefix) Rule { return within(unix.NFT_CMP_NEQ, f, net) }

func within(op uint32, f Field, net netip.Prefix) Rule {
	mask := binary.BigEndian.AppendUint32(nil, ^uint32(0)<<(32-net.Bits()))
	return Join(address(first, f), bits(mask, make([]byte, 4)), compare(op, net.Addr().AsSlice()))
}

// Known holds when a set has the addresses.
func Known(set string, fields ...Field) Rule { return member(set, 0, fields) }

// Unknown holds when it has not.
func Unknown(set string, fields ...Field) Rule { return member(set, unix.NFT_LOOKUP_F_INV, fields) }

func member(set string, flags uint32, fields []Field) Rule {
	var r Rule
	for i, f := range fields {
		r = append(r, address(first+uint32(i), f)...)
	}
	return append(r, expression("lookup", text(unix.NFTA_LOOKUP_SET, set), num(unix.NFTA_LOOKUP_SREG, first),
		num(unix.NFTA_LOOKUP_FLAGS, flags))...)
}

// callee loads the address and port that a client asks for.
var callee = Join(address(first, Destination), load(second, unix.NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2))

// lookup replaces the registers from the first on, a map's key, by its value.
func lookup(set string, into uint32) Rule {
	return expression("lookup", text(unix.NFTA_LOOKUP_SET, set), num(unix.NFTA_LOOKUP_SREG, first),
		num(unix.NFTA_LOOKUP_DREG, into))
}

// NotTo holds when a set does not have the address and port that a client asks for.
func NotTo(set string) Rule { return Join(callee, member(set, unix.NFT_LOOKUP_F_INV, nil)) }

// Ask goes on where a map of verdicts says for the address and port that a client asks for.
func Ask(set string) Rule { return Join(callee, lookup(set, unix.NFT_REG_VERDICT)) }

func verdict(code uint32) Rule {
	return expression("immediate", num(unix.NFTA_IMMEDIATE_DREG, unix.NFT_REG_VERDICT),
		nest(unix.NFTA_IMMEDIATE_DATA, nest(unix.NFTA_DATA_VERDICT, num(unix.NFTA_VERDICT_CODE, code))))
}

func reject(kind uint32, code byte) Rule {
	return expression("reject", num(unix.NFTA_REJECT_TYPE, kind), attr(unix.NFTA_REJECT_ICMP_CODE, []byte{code}))
}

// Led holds for connections that another address answers than the one that was asked.
var Led = Join(expression("ct", num(unix.NFTA_CT_DREG, first), num(unix.NFTA_CT_KEY, unix.NFT_CT_STATUS)),
	bits(native(statusLed), native(0)), compare(unix.NFT_CMP_NEQ, native(0)))

const statusLed = 1 << 5 // IPS_DST_NAT

// Begun holds for all packets of a connection but its first.
var Begun = Join(expression("ct", num(unix.NFTA_CT_DREG, first), num(unix.NFTA_CT_KEY, unix.NFT_CT_STATE)),
	bits(native(stateBegun), native(0)), compare(unix.NFT_CMP_NEQ, native(0)))

const stateBegun = 1<<1 | 1<<2 // established, related

// HostPart holds when the last so many bits of an address are a number.
func HostPart(f Field, size int, is uint32) Rule {
	mask := binary.BigEndian.AppendUint32(nil, 1<<size-1)
	return Join(address(first, f), bits(mask, make([]byte, 4)),
		compare(unix.NFT_CMP_EQ, binary.BigEndian.AppendUint32(nil, is)))
}

// What rules do with packets.
var (
	Drop        = verdict(0)
	Accept      = verdict(1)
	Return      = verdict(^uint32(4)) // to where the chain was called, here: to the next one
	Reset       = reject(unix.NFT_REJECT_TCP_RST, 0)
	Unreachable = reject(unix.NFT_REJECT_ICMP_UNREACH, 3) // the port
	// NoTrack has the kernel keep no memory of the connection.
	NoTrack = expression("notrack")
	// Masquerade gives packets the address of the link that they leave by.
	Masquerade = expression("masq", num(unix.NFTA_MASQ_FLAGS, unix.NF_NAT_RANGE_PROTO_RANDOM_FULLY))

	// Clamp has a new TCP connection use packets that fit through all of the way.
	Clamp = Join(Protocol(unix.IPPROTO_TCP),
		load(first, unix.NFT_PAYLOAD_TRANSPORT_HEADER, 13, 1), bits([]byte{2}, []byte{0}), // SYN
		compare(unix.NFT_CMP_NEQ, []byte{0}),
		expression("rt", num(unix.NFTA_RT_DREG, first), num(unix.NFTA_RT_KEY, unix.NFT_RT_TCPMSS)),
		expression("byteorder", num(unix.NFTA_BYTEORDER_SREG, first), num(unix.NFTA_BYTEORDER_DREG, first),
			num(unix.NFTA_BYTEORDER_OP, unix.NFT_BYTEORDER_HTON), num(unix.NFTA_BYTEORDER_LEN, 2),
			num(unix.NFTA_BYTEORDER_SIZE, 2)),
		expression("exthdr", num(unix.NFTA_EXTHDR_OP, unix.NFT_EXTHDR_OP_TCPOPT),
			attr(unix.NFTA_EXTHDR_TYPE, []byte{2}), // MSS
			num(unix.NFTA_EXTHDR_OFFSET, 2), num(unix.NFTA_EXTHDR_LEN, 2), num(unix.NFTA_EXTHDR_SREG, first)))
)

// Mark adds bits to a packet's mark.
func Mark(m uint32) Rule {
	return Join(meta(unix.NFT_META_MARK), bits(native(^m), native(m)),
		expression("meta", num(unix.NFTA_META_SREG, first), num(unix.NFTA_META_KEY, unix.NFT_META_MARK)))
}

// Marked holds when they are there.
func Marked(m uint32) Rule {
	return Join(meta(unix.NFT_META_MARK), bits(native(m), native(0)), compare(unix.NFT_CMP_EQ, native(m)))
}

// From changes the address that a connection comes from.
func From(a netip.Addr) Rule { return translate(unix.NFT_NAT_SNAT, a) }

// Lead changes the address that a connection goes to, and leaves the port.
func Lead(a netip.Addr) Rule { return translate(unix.NFT_NAT_DNAT, a) }

func translate(kind uint32, a netip.Addr) Rule {
	return Join(
		expression("immediate", num(unix.NFTA_IMMEDIATE_DREG, first), value(unix.NFTA_IMMEDIATE_DATA, a.AsSlice())),
		expression("nat", num(unix.NFTA_NAT_TYPE, kind), num(unix.NFTA_NAT_FAMILY, unix.NFPROTO_IPV4),
			num(unix.NFTA_NAT_REG_ADDR_MIN, first)))
}

// Pick leads a connection to the address and port that a map has for the address and port that the client asks for and
// a number below n: chance, or one that is always the same for a client's address.
func Pick(set string, n int, sticky bool) Rule {
	slot := expression("numgen", num(unix.NFTA_NG_DREG, third), num(unix.NFTA_NG_MODULUS, uint32(n)),
		num(unix.NFTA_NG_TYPE, unix.NFT_NG_RANDOM), num(unix.NFTA_NG_OFFSET, 0))
	if sticky {
		slot = Join(address(fourth, Source), expression("hash", num(unix.NFTA_HASH_SREG, fourth),
			num(unix.NFTA_HASH_DREG, third), num(unix.NFTA_HASH_LEN, 4), num(unix.NFTA_HASH_MODULUS, uint32(n)),
			num(unix.NFTA_HASH_SEED, 1), num(unix.NFTA_HASH_TYPE, unix.NFT_HASH_JENKINS)))
	}
	return Join(callee, slot, lookup(set, first),
		expression("nat", num(unix.NFTA_NAT_TYPE, unix.NFT_NAT_DNAT), num(unix.NFTA_NAT_FAMILY, unix.NFPROTO_IPV4),
			num(unix.NFTA_NAT_REG_ADDR_MIN, first), num(unix.NFTA_NAT_REG_PROTO_MIN, second)))
}
