package nft

import (
	"bytes"
	"encoding/binary"
	"slices"

	"golang.org/x/sys/unix"
)

// Subject is what the tests of a rule single out.
type Subject struct {
	Address bool // the source or the destination
	Port    bool // certain destination ports, as opposed to all but certain ones
}

// Subject returns what the rule singles out.
func (w Written) Subject() (s Subject) {
	var loaded Subject // since the last test; a set may take several fields
	for name, data := range w.body.expressions() {
		var tested Subject
		switch name {
		case "payload", "ct":
			field := loadedSubject(name, data)
			loaded = Subject{loaded.Address || field.Address, loaded.Port || field.Port}
		case "cmp", "range", "lookup":
			tested, loaded = Subject{loaded.Address, loaded.Port && !isNegated(name, data)}, Subject{}
		case "dynset":
			loaded = Subject{}
		case "match":
			tested = extensionSubject(parseString(findAttr(data, unix.NFTA_MATCH_NAME)),
				findAttr(data, unix.NFTA_MATCH_INFO))
		}
		s = Subject{s.Address || tested.Address, s.Port || tested.Port}
	}
	return s
}

func loadedSubject(name string, data []byte) Subject {
	if name == "ct" {
		addresses := []uint32{unix.NFT_CT_SRC, unix.NFT_CT_DST, unix.NFT_CT_SRC_IP, unix.NFT_CT_DST_IP}
		key := parseUint32(findAttr(data, unix.NFTA_CT_KEY))
		return Subject{slices.Contains(addresses, key), key == unix.NFT_CT_PROTO_DST}
	}

	const destinationPort = 2
	start := parseUint32(findAttr(data, unix.NFTA_PAYLOAD_OFFSET))
	end := start + parseUint32(findAttr(data, unix.NFTA_PAYLOAD_LEN))
	switch parseUint32(findAttr(data, unix.NFTA_PAYLOAD_BASE)) {
	case unix.NFT_PAYLOAD_NETWORK_HEADER:
		return Subject{Address: end > uint32(Source)}
	case unix.NFT_PAYLOAD_TRANSPORT_HEADER:
		return Subject{Port: start <= destinationPort && destinationPort < end}
	}
	return Subject{Address: true} // of the link layer
}

func isNegated(name string, data []byte) bool {
	switch name {
	case "cmp":
		return parseUint32(findAttr(data, unix.NFTA_CMP_OP)) == unix.NFT_CMP_NEQ
	case "range":
		return parseUint32(findAttr(data, unix.NFTA_RANGE_OP)) == unix.NFT_RANGE_NEQ
	}
	return parseUint32(findAttr(data, unix.NFTA_LOOKUP_FLAGS))&unix.NFT_LOOKUP_F_INV != 0
}

// extensionSubject returns what a match of iptables singles out. See the structs in linux/netfilter/xt_*.h.
func extensionSubject(name string, info []byte) Subject {
	info = append(slices.Clip(info), make([]byte, ctInfoSize)...) // older revisions are shorter
	switch name {
	case "tcp", "udp":
		const invertDestination = 2
		inverted := info[map[string]int{"tcp": 11, "udp": 8}[name]]&invertDestination != 0
		allPorts := binary.NativeEndian.Uint16(info[4:]) == 0 && binary.NativeEndian.Uint16(info[6:]) == 0xffff
		return Subject{Port: !inverted && !allPorts}
	case "multiport":
		const sourcePorts, invert = 0, 47
		return Subject{Port: info[0] != sourcePorts && info[invert] == 0}
	case "conntrack":
		flags := binary.NativeEndian.Uint16(info[ctFlags:])
		return Subject{flags&(ctTestsSource|ctTestsAsked) != 0, flags&ctTestsAskedPort != 0}
	case "recent":
		const command, set = 8, 2 // --set records every packet, and matches it
		return Subject{Address: info[command]&set == 0}
	}
	return Subject{Address: slices.Contains([]string{"iprange", "set", "mac", "geoip"}, name)}
}

// Condition holds the tests of a rule that work at the prerouting hook. It must be used in a table of the rule's own
// family, because nft interprets expressions by the family, and may crash on those of another.
type Condition struct {
	// Wider is set if a test is missing, so that the condition matches more packets than the rule does.
	Wider bool

	tests Rule
}

// Condition returns the tests of the rule, without its actions. metered has the sets whose elements hold a limit, which
// a copy lacks. ok is false if the rule is only for IPv6.
func (w Written) Condition(metered map[string]bool) (c Condition, ok bool) {
	var statement Rule // the expressions since the last test or action
	portable, loadedFamily := true, false
	for name, data := range w.body.expressions() {
		value := findAttr(data, unix.NFTA_CMP_DATA, unix.NFTA_DATA_VALUE)
		if name == "cmp" && loadedFamily && isNegated(name, data) == bytes.Equal(value, ipv4Family) {
			return Condition{}, false
		}
		loadedFamily = parseOperand(name, data) == operandFamily

		// A range is two comparisons of one value, so the second shares the fate of the first.
		if statement == nil && name != "cmp" {
			portable = true
		}
		isMetered := name == "lookup" && metered[parseString(findAttr(data, unix.NFTA_LOOKUP_SET))]
		portable = portable && !isMetered && w.isPortableTest(name, data)
		statement = Join(statement, expression(name, data))

		switch {
		case isAction(name, data):
		case loadsValue(name, data):
			continue
		case portable:
			c.tests = Join(c.tests, statement)
		default:
			c.Wider = true
		}
		statement = nil
	}
	return c, true
}

// Rule returns the tests. rename gives the name of the copy of each set, or "" to omit the test of a verdict map.
func (c Condition) Rule(rename func(set string) string) (r Rule) {
	for name, data := range c.tests.expressions() {
		if name != "lookup" {
			r = Join(r, expression(name, data))
		} else if set := rename(parseString(findAttr(data, unix.NFTA_LOOKUP_SET))); set != "" {
			r = Join(r, expression(name, stringAttr(unix.NFTA_LOOKUP_SET, set),
				keepAttrs(data, unix.NFTA_LOOKUP_SREG, unix.NFTA_LOOKUP_DREG, unix.NFTA_LOOKUP_FLAGS)))
		}
	}
	return r
}

var ipv4Family = []byte{unix.NFPROTO_IPV4}

// loadsValue reports whether an expression that is no action only computes a value for a later one.
func loadsValue(name string, data []byte) bool {
	switch name {
	case "lookup":
		return parseUint32(findAttr(data, unix.NFTA_LOOKUP_DREG)) != unix.NFT_REG_VERDICT
	case "payload":
		return findAttr(data, unix.NFTA_PAYLOAD_SREG) == nil
	case "exthdr":
		return findAttr(data, unix.NFTA_EXTHDR_DREG) != nil
	}
	return slices.Contains([]string{"meta", "ct", "bitwise", "byteorder", "fib", "rt", "socket", "osf", "numgen",
		"hash", "xfrm", "tunnel", "inner"}, name)
}

// isMeter reports whether a dynset gives its elements an expression that may end the rule, such as a rate limit.
func isMeter(data []byte) bool {
	const several = 10 // NFTA_DYNSET_EXPRESSIONS
	only := parseString(findAttr(data, unix.NFTA_DYNSET_EXPR, unix.NFTA_EXPR_NAME))
	return findAttr(data, several) != nil || !slices.Contains([]string{"", "counter", "last"}, only)
}

// isAction reports whether an expression has no say in which packets its rule matches.
func isAction(name string, data []byte) bool {
	const counterObject = 1 // NFT_OBJECT_COUNTER
	switch name {
	case "counter", "log", "last", "immediate", "reject", "queue", "target":
		return true
	case "meta":
		return findAttr(data, unix.NFTA_META_SREG) != nil
	case "ct":
		return findAttr(data, unix.NFTA_CT_SREG) != nil
	case "objref":
		return parseUint32(findAttr(data, unix.NFTA_OBJREF_IMM_TYPE)) == counterObject
	case "dynset":
		return !isMeter(data)
	case "match":
		return parseString(findAttr(data, unix.NFTA_MATCH_NAME)) == "comment"
	}
	return false
}

// isPortableTest reports whether a test works in another table, and before the packet has been given to a socket.
func (w Written) isPortableTest(name string, data []byte) bool {
	switch name {
	case "payload":
		return findAttr(data, unix.NFTA_PAYLOAD_SREG) == nil
	case "meta":
		ofSocket := []uint32{unix.NFT_META_SKUID, unix.NFT_META_SKGID, unix.NFT_META_CGROUP}
		return !slices.Contains(ofSocket, parseUint32(findAttr(data, unix.NFTA_META_KEY)))
	case "match":
		extension := parseString(findAttr(data, unix.NFTA_MATCH_NAME))
		if w.legacy {
			return hasNftSyntax(extension, findAttr(data, unix.NFTA_MATCH_INFO))
		}
		return !slices.Contains([]string{"cgroup", "owner", "bpf"}, extension)
	}
	return slices.Contains([]string{"ct", "cmp", "range", "bitwise", "byteorder", "lookup", "limit", "fib",
		"connlimit"}, name)
}

// hasNftSyntax reports whether nft lists a match of iptables in a form that it can load again. Any other match would
// spoil a saved ruleset, unless that has it already because it is from iptables-nft.
func hasNftSyntax(extension string, info []byte) bool {
	if extension == "conntrack" {
		return len(info) >= ctFlags+2 && binary.NativeEndian.Uint16(info[ctFlags:])&ctTestsStatus == 0
	}
	return slices.Contains([]string{"tcp", "udp", "multiport", "state", "iprange", "addrtype", "mark", "mac", "limit",
		"pkttype"}, extension)
}

// keepAttrs returns the attributes of the given types.
func keepAttrs(attrs []byte, kinds ...int) (kept []byte) {
	for kind, value := range attributes(attrs) {
		if slices.Contains(kinds, kind) {
			kept = append(kept, attr(kind, value)...)
		}
	}
	return kept
}

// Do returns the verdict of an action. ActionRefuse drops the packet, and ActionNone continues with the next rule.
func Do(a Action, target string) Rule {
	return expression("immediate", uint32Attr(unix.NFTA_IMMEDIATE_DREG, unix.NFT_REG_VERDICT),
		nest(unix.NFTA_IMMEDIATE_DATA, verdictAttr(a, target)))
}

func verdictAttr(a Action, target string) []byte {
	code := int32(unix.NFT_CONTINUE)
	for known, action := range verdictActions {
		if action == a {
			code = known
		}
	}

	attrs := uint32Attr(unix.NFTA_VERDICT_CODE, uint32(code))
	if a == ActionJump || a == ActionGoto {
		attrs = append(attrs, stringAttr(unix.NFTA_VERDICT_CHAIN, target)...)
	}
	return nest(unix.NFTA_DATA_VERDICT, attrs)
}
