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
	}
	return Subject{Address: slices.Contains([]string{"iprange", "set", "recent", "mac", "geoip"}, name)}
}

// Condition returns the tests of the rule, without its actions, for an IPv4 chain at the prerouting hook. rename gives
// the name of each set there. ok is false if the rule cannot match in such a chain.
func (w Written) Condition(rename func(set string) string) (r Rule, ok bool) {
	loadedFamily := false
	for name, data := range w.body.expressions() {
		value := findAttr(data, unix.NFTA_CMP_DATA, unix.NFTA_DATA_VALUE)
		forIPv6 := name == "cmp" && loadedFamily && !isNegated(name, data) && !bytes.Equal(value, ipv4Family)
		loadedFamily = parseOperand(name, data) == operandFamily

		switch {
		case isAction(name, data):
		case forIPv6 || !isPortableTest(name, data):
			return nil, false
		case name == "lookup":
			set := rename(parseString(findAttr(data, unix.NFTA_LOOKUP_SET)))
			r = Join(r, expression(name, stringAttr(unix.NFTA_LOOKUP_SET, set),
				keepAttrs(data, unix.NFTA_LOOKUP_SREG, unix.NFTA_LOOKUP_DREG, unix.NFTA_LOOKUP_FLAGS)))
		default:
			r = Join(r, expression(name, data))
		}
	}
	return r, true
}

var ipv4Family = []byte{unix.NFPROTO_IPV4}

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
	case "dynset": // one with an expression is a rate limit
		return findAttr(data, unix.NFTA_DYNSET_EXPR) == nil
	case "match":
		return parseString(findAttr(data, unix.NFTA_MATCH_NAME)) == "comment"
	}
	return false
}

// isPortableTest reports whether a test works in another table, and before the packet has been given to a socket.
func isPortableTest(name string, data []byte) bool {
	switch name {
	case "payload":
		return findAttr(data, unix.NFTA_PAYLOAD_SREG) == nil
	case "match":
		return !slices.Contains([]string{"cgroup", "owner", "bpf"}, parseString(findAttr(data, unix.NFTA_MATCH_NAME)))
	}
	return slices.Contains([]string{"meta", "ct", "cmp", "range", "bitwise", "byteorder", "lookup", "limit", "fib",
		"connlimit"}, name)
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

// SetCopy is a set of any type with its elements.
type SetCopy struct {
	// Members are in the order in which they must be added.
	Members []Member

	attrs []byte
}

// Member is an element of a SetCopy.
type Member struct {
	Action Action // in a verdict map; ActionNone continues with the next rule
	Target string // the chain of ActionJump and ActionGoto

	key        []byte
	attrs      []byte // without the verdict
	hasVerdict bool
	endsRange  bool
}

// ReadSet returns a copy of a set, in which each element expires when the original does.
func (c *Conn) ReadSet(t Table, name string) (s SetCopy, err error) {
	const keptFlags = unix.NFT_SET_INTERVAL | unix.NFT_SET_MAP | unix.NFT_SET_TIMEOUT | 0x80 // NFT_SET_CONCAT
	const descConcat = 2                                                                     // NFTA_SET_DESC_CONCAT

	for m, err := range c.query(t.request(unix.NFT_MSG_GETSET, 0, stringAttr(unix.NFTA_SET_NAME, name))) {
		if err != nil {
			return s, err
		}
		s.attrs = slices.Concat(
			uint32Attr(unix.NFTA_SET_FLAGS, parseUint32(findAttr(m.attrs, unix.NFTA_SET_FLAGS))&keptFlags),
			keepAttrs(m.attrs, unix.NFTA_SET_KEY_TYPE, unix.NFTA_SET_KEY_LEN, unix.NFTA_SET_DATA_TYPE,
				unix.NFTA_SET_DATA_LEN, unix.NFTA_SET_USERDATA),
			nest(unix.NFTA_SET_DESC, keepAttrs(findAttr(m.attrs, unix.NFTA_SET_DESC), descConcat)))
	}

	request := t.request(unix.NFT_MSG_GETSETELEM, unix.NLM_F_DUMP, stringAttr(unix.NFTA_SET_ELEM_LIST_SET, name))
	for m, err := range c.query(request) {
		if err != nil {
			return s, err
		}
		for _, element := range attributes(findAttr(m.attrs, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
			s.Members = append(s.Members, parseMember(element))
		}
	}

	// A range is two elements, and may begin at the key at which the previous one ends.
	slices.SortFunc(s.Members, func(a, b Member) int {
		if order := bytes.Compare(a.key, b.key); order != 0 || a.endsRange == b.endsRange {
			return order
		}
		return map[bool]int{true: -1, false: 1}[a.endsRange]
	})
	return s, nil
}

func parseMember(attrs []byte) Member {
	const keyEnd = 10 // NFTA_SET_ELEM_KEY_END
	m := Member{
		key:       bytes.Clone(findAttr(attrs, unix.NFTA_SET_ELEM_KEY, unix.NFTA_DATA_VALUE)),
		attrs:     keepAttrs(attrs, unix.NFTA_SET_ELEM_KEY, unix.NFTA_SET_ELEM_FLAGS, keyEnd),
		endsRange: parseUint32(findAttr(attrs, unix.NFTA_SET_ELEM_FLAGS))&unix.NFT_SET_ELEM_INTERVAL_END != 0,
	}

	if left := findAttr(attrs, unix.NFTA_SET_ELEM_EXPIRATION); len(left) == 8 && !m.endsRange {
		timeout := max(1, binary.BigEndian.Uint64(left)) // 0 would never expire
		m.attrs = append(m.attrs, attr(unix.NFTA_SET_ELEM_TIMEOUT, binary.BigEndian.AppendUint64(nil, timeout))...)
	}

	if verdict := findAttr(attrs, unix.NFTA_SET_ELEM_DATA, unix.NFTA_DATA_VERDICT); verdict != nil {
		m.hasVerdict = true
		m.Action, m.Target = parseVerdict(verdict)
	} else {
		m.attrs = append(m.attrs, keepAttrs(attrs, unix.NFTA_SET_ELEM_DATA)...)
	}
	return m
}

// AddCopy creates a set with the type and the elements of s.
func (t Table) AddCopy(name string, s SetCopy) []Change {
	changes := []Change{t.request(unix.NFT_MSG_NEWSET, unix.NLM_F_CREATE, stringAttr(unix.NFTA_SET_NAME, name),
		uint32Attr(unix.NFTA_SET_ID, 1), s.attrs)}

	var list []byte
	for i, m := range s.Members {
		var verdict []byte
		if m.hasVerdict {
			verdict = nest(unix.NFTA_SET_ELEM_DATA, verdictAttr(m.Action, m.Target))
		}
		list = append(list, nest(unix.NFTA_LIST_ELEM, m.attrs, verdict)...)

		isLast := i == len(s.Members)-1
		if isLast || (len(list) > maxElementBytes && !s.Members[i+1].endsRange) {
			changes = append(changes, t.request(unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE,
				stringAttr(unix.NFTA_SET_ELEM_LIST_SET, name), nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, list)))
			list = nil
		}
	}
	return changes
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
