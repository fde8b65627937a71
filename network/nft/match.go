package nft

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"
	"net/netip"
	"strings"

	"golang.org/x/sys/unix"
)

// Match selects IPv4 packets in a way that both nft and iptables can express. A zero field matches all packets.
type Match struct {
	From, To netip.Prefix
	InBy     string // the input interface; a final "+" stands for any suffix
	Protocol byte
	Port     uint16 // the destination port; requires TCP or UDP as Protocol

	Reply       bool           // the packet travels toward the side that has opened its connection
	Led, NotLed bool           // the connection's destination has been translated, or has not
	Asked       netip.AddrPort // the destination before that translation
	Forwarded   bool           // the packet is not for this machine
}

// Dialect is the form of the rules in a table.
type Dialect int

// Values of Dialect. The program iptables refuses a table with an expression that it would not have written.
const (
	DialectIP       Dialect = iota // of nft, in a table for IPv4
	DialectInet                    // of nft, in a table for IPv4 and IPv6
	DialectIptables                // of iptables
)

// NotIPv4 matches the other packets of a table for IPv4 and IPv6.
var NotIPv4 = Join(meta(unix.NFT_META_NFPROTO), compare(unix.NFT_CMP_NEQ, ipv4Family))

// Rule returns the expressions of the match.
func (m Match) Rule(d Dialect) (r Rule) {
	if d == DialectInet {
		r = Join(meta(unix.NFT_META_NFPROTO), compare(unix.NFT_CMP_EQ, []byte{unix.NFPROTO_IPV4}))
	}
	if prefix, isPrefix := strings.CutSuffix(m.InBy, "+"); isPrefix {
		r = Join(r, InByPrefix(prefix))
	} else if m.InBy != "" {
		r = Join(r, InBy(m.InBy))
	}
	if m.Protocol != 0 {
		r = Join(r, Protocol(m.Protocol))
	}
	if m.From.IsValid() {
		r = Join(r, In(Source, m.From))
	}
	if m.To.IsValid() {
		r = Join(r, In(Destination, m.To))
	}

	if d == DialectIptables {
		return Join(r, m.extensions())
	}
	return Join(r, m.nativeTests())
}

// nativeTests returns the tests for which iptables uses extensions, as nft writes them.
func (m Match) nativeTests() (r Rule) {
	if m.Port != 0 {
		r = To(m.Port)
	}
	if m.Reply {
		r = Join(r, Reply)
	}
	if m.Led {
		r = Join(r, Led)
	}
	if m.NotLed {
		r = Join(r, conntrack(unix.NFT_CT_STATUS), bitwise(native(statusDNAT), native(0)),
			compare(unix.NFT_CMP_EQ, native(0)))
	}
	if m.Asked.IsValid() {
		r = Join(r, AskedIn(netip.PrefixFrom(m.Asked.Addr(), 32)),
			conntrack(unix.NFT_CT_PROTO_DST, attr(unix.NFTA_CT_DIRECTION, []byte{directionOriginal})...),
			compare(unix.NFT_CMP_EQ, binary.BigEndian.AppendUint16(nil, m.Asked.Port())))
	}
	if m.Forwarded {
		r = Join(r, meta(unix.NFT_META_OIF), compare(unix.NFT_CMP_NEQ, native(0)))
	}
	return r
}

// extensions returns the same tests as nativeTests, as iptables writes them.
func (m Match) extensions() (r Rule) {
	if m.Port != 0 {
		info := make([]byte, 16) // struct xt_tcp or xt_udp, which start with the ranges of both ports
		for i, port := range []uint16{0, 0xffff, m.Port, m.Port} {
			binary.NativeEndian.PutUint16(info[2*i:], port)
		}
		r = extension(map[byte]string{unix.IPPROTO_TCP: "tcp", unix.IPPROTO_UDP: "udp"}[m.Protocol], 0, info)
	}
	if m.Reply || m.Led || m.NotLed || m.Asked.IsValid() {
		r = Join(r, extension("conntrack", 3, m.conntrackInfo()))
	}
	if m.Forwarded {
		const invertDestination = 2
		info := make([]byte, 8) // struct xt_addrtype_info_v1
		binary.NativeEndian.PutUint16(info[2:], 1<<unix.RTN_LOCAL)
		binary.NativeEndian.PutUint32(info[4:], invertDestination)
		r = Join(r, extension("addrtype", 1, info))
	}
	return r
}

// The layout and the flags of struct xt_conntrack_mtinfo3.
const (
	ctInfoSize                                        = 168
	ctAskedAddr, ctAskedMask, ctAskedPort, ctAskedEnd = 32, 48, 140, 156
	ctFlags, ctInverted, ctStates                     = 146, 148, 150

	ctTestsState     = 1 << 0
	ctTestsSource    = 1 << 2
	ctTestsAsked     = 1 << 3
	ctTestsStatus    = 1 << 6
	ctTestsAskedPort = 1 << 9
	ctTestsDirection = 1 << 12
	ctStateDNAT      = 1 << 7
)

func (m Match) conntrackInfo() []byte {
	info := make([]byte, ctInfoSize)
	var flags, inverted uint16
	if m.Reply { // the opposite of the original direction
		flags, inverted = ctTestsDirection, ctTestsDirection
	}
	if m.Led || m.NotLed {
		flags |= ctTestsState
		binary.NativeEndian.PutUint16(info[ctStates:], ctStateDNAT)
	}
	if m.NotLed {
		inverted |= ctTestsState
	}
	if m.Asked.IsValid() {
		flags |= ctTestsAsked | ctTestsAskedPort
		copy(info[ctAskedAddr:], m.Asked.Addr().AsSlice())
		copy(info[ctAskedMask:], bytes.Repeat([]byte{0xff}, 4))
		binary.NativeEndian.PutUint16(info[ctAskedPort:], m.Asked.Port())
		binary.NativeEndian.PutUint16(info[ctAskedEnd:], m.Asked.Port())
	}

	binary.NativeEndian.PutUint16(info[ctFlags:], flags)
	binary.NativeEndian.PutUint16(info[ctInverted:], inverted)
	return info
}

// extension is a match of iptables.
func extension(name string, revision uint32, info []byte) Rule {
	return expression("match", stringAttr(unix.NFTA_MATCH_NAME, name), uint32Attr(unix.NFTA_MATCH_REV, revision),
		attr(unix.NFTA_MATCH_INFO, info))
}

// attrs returns the attributes of a request that creates the rule. An extension such as "tcp" must be told which
// protocol the rule has tested, and the kernel omits that when it lists rules.
func (r Rule) attrs() []byte {
	var protocol byte
	hasExtension, loadedProtocol := false, false
	for name, data := range r.expressions() {
		value := findAttr(data, unix.NFTA_CMP_DATA, unix.NFTA_DATA_VALUE)
		if name == "cmp" && loadedProtocol && len(value) == 1 {
			protocol = cmp.Or(protocol, value[0])
		}
		hasExtension = hasExtension || name == "match"
		loadedProtocol = parseOperand(name, data) == operandProtocol
	}

	attrs := nest(unix.NFTA_RULE_EXPRESSIONS, r)
	if !hasExtension {
		return attrs
	}
	return append(attrs, nest(unix.NFTA_RULE_COMPAT, uint32Attr(unix.NFTA_RULE_COMPAT_PROTO, uint32(protocol)),
		uint32Attr(unix.NFTA_RULE_COMPAT_FLAGS, 0))...)
}

// expressions yields the name and the attributes of each expression.
func (r Rule) expressions() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for _, e := range attributes(r) {
			if !yield(parseString(findAttr(e, unix.NFTA_EXPR_NAME)), findAttr(e, unix.NFTA_EXPR_DATA)) {
				return
			}
		}
	}
}

// Is reports whether an existing rule is r, which consists of a Match and a verdict.
func (w Written) Is(r Rule) bool { return bytes.Equal(w.body.outline(), r.outline()) }

// outline returns the parts of a rule that the kernel lists as they were written.
func (r Rule) outline() (out []byte) {
	for name, data := range r.expressions() {
		out = append(out, name...)
		switch name {
		case "cmp":
			out = append(out, findAttr(data, unix.NFTA_CMP_OP)...)
			out = append(out, findAttr(data, unix.NFTA_CMP_DATA, unix.NFTA_DATA_VALUE)...)
		case "bitwise":
			out = append(out, findAttr(data, unix.NFTA_BITWISE_MASK, unix.NFTA_DATA_VALUE)...)
		case "payload":
			out = append(out, findAttr(data, unix.NFTA_PAYLOAD_OFFSET)...)
		case "match":
			out = append(out, findAttr(data, unix.NFTA_MATCH_INFO)...)
		}
	}
	return out
}
