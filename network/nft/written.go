package nft

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Written describes an existing rule.
type Written struct {
	Chain, Comment string
	Refuses        bool   // the rule drops or rejects the packets that it matches
	Action         Action // what it does with them
	Target         string // the chain of ActionJump and ActionGoto
	Scope          Scope

	From netip.Prefix // the IPv4 sources that the rule requires; invalid if it names none, or uses a set
	InBy string       // the name, or its prefix, of the input interface that it requires
	Mark uint32       // the packet mark, or the bits of it, that it requires; 0 if there is none

	VerdictMap string // the map that decides the action
	AddsTo     string // the set to which the rule adds elements
	Meters     bool   // it gives those elements a limit
	Queues     bool   // it leaves the verdict to a process
	Remembers  bool   // it records packets for the match "recent" of iptables

	handle []byte
	body   Rule
	legacy bool // it is from iptables-legacy
}

// Action is the effect of a rule on the evaluation of its chain.
type Action int

// Values of Action.
const (
	ActionNone   Action = iota // the rule only counts, logs or changes packets
	ActionAccept               // accept
	ActionRefuse               // drop or reject
	ActionReturn               // return
	ActionJump                 // jump
	ActionGoto                 // goto
	ActionOther                // a verdict map, a queue or an unknown iptables target
)

// Scope describes which IPv4 packets a rule matches.
type Scope int

// Values of Scope, from the widest to the narrowest.
const (
	// ScopeAll matches every packet.
	ScopeAll Scope = iota
	// ScopeGeneral depends only on the connection's state, the packet's type or a rate limit. A rule that rejects may
	// also depend on the protocol, which determines the type of the response.
	ScopeGeneral
	// ScopeSpecific depends on anything else, such as an address, a port or an interface.
	ScopeSpecific
)

// operand is what an expression has loaded for the next comparison.
type operand int

const (
	operandOther operand = iota
	operandFamily
	operandProtocol
	operandState // of the connection, or the packet's type
	operandSource
	operandInput
	operandMark
)

// ruleParser holds the state between the expressions of a rule.
type ruleParser struct {
	Written
	loaded   operand
	mask     []byte // applied to the loaded value; nil if there is none
	protocol bool   // the rule matches a protocol
	rejects  bool
}

// parseRule decodes the attributes of a rule. The result does not refer to them.
func parseRule(attrs []byte) Written {
	p := ruleParser{Written: Written{Chain: parseString(findAttr(attrs, unix.NFTA_RULE_CHAIN)),
		handle: bytes.Clone(findAttr(attrs, unix.NFTA_RULE_HANDLE))}}
	if data := findAttr(attrs, unix.NFTA_RULE_USERDATA); len(data) > 2 && data[0] == 0 {
		p.Comment = untilZero(data[2:])
	}

	p.body = bytes.Clone(findAttr(attrs, unix.NFTA_RULE_EXPRESSIONS))
	for name, data := range p.body.expressions() {
		p.expression(name, data)
	}

	if p.protocol && p.rejects {
		p.narrow(ScopeGeneral)
	} else if p.protocol {
		p.narrow(ScopeSpecific)
	}
	p.Refuses = p.Action == ActionRefuse
	return p.Written
}

func (p *ruleParser) narrow(s Scope) { p.Scope = max(p.Scope, s) }

func (p *ruleParser) expression(name string, data []byte) {
	switch name {
	case "counter", "log":
	case "meta", "ct", "payload":
		p.loaded, p.mask = parseOperand(name, data), nil
	case "bitwise":
		p.mask = findAttr(data, unix.NFTA_BITWISE_MASK, unix.NFTA_DATA_VALUE)
	case "cmp":
		equal := parseUint32(findAttr(data, unix.NFTA_CMP_OP)) == unix.NFT_CMP_EQ
		p.comparison(equal, findAttr(data, unix.NFTA_CMP_DATA, unix.NFTA_DATA_VALUE))
	case "lookup":
		p.comparison(false, nil)
		if into := findAttr(data, unix.NFTA_LOOKUP_DREG); into != nil && parseUint32(into) == unix.NFT_REG_VERDICT {
			p.Action, p.VerdictMap = ActionOther, parseString(findAttr(data, unix.NFTA_LOOKUP_SET))
		}
	case "dynset":
		p.loaded, p.AddsTo = operandOther, parseString(findAttr(data, unix.NFTA_DYNSET_SET_NAME))
		p.Meters = isMeter(data)
		p.narrow(ScopeSpecific)
	case "limit":
		p.narrow(ScopeGeneral)
		if parseUint32(findAttr(data, unix.NFTA_LIMIT_FLAGS))&unix.NFT_LIMIT_F_INV != 0 { // limit rate over
			p.narrow(ScopeSpecific)
		}
	case "immediate":
		p.verdict(findAttr(data, unix.NFTA_IMMEDIATE_DATA, unix.NFTA_DATA_VERDICT))
	case "reject":
		p.Action, p.rejects = ActionRefuse, true
	case "queue":
		p.Action, p.Queues = ActionOther, true
	case "match":
		p.iptablesMatch(parseString(findAttr(data, unix.NFTA_MATCH_NAME)), findAttr(data, unix.NFTA_MATCH_INFO))
	case "target":
		p.iptablesTarget(parseString(findAttr(data, unix.NFTA_TARGET_NAME)))
	default:
		p.loaded = operandOther
		p.narrow(ScopeSpecific)
	}
}

func parseOperand(name string, data []byte) operand {
	switch name {
	case "meta":
		switch parseUint32(findAttr(data, unix.NFTA_META_KEY)) {
		case unix.NFT_META_NFPROTO:
			return operandFamily
		case unix.NFT_META_L4PROTO:
			return operandProtocol
		case unix.NFT_META_PKTTYPE:
			return operandState
		case unix.NFT_META_IIFNAME:
			return operandInput
		case unix.NFT_META_MARK:
			return operandMark
		}
	case "ct":
		if parseUint32(findAttr(data, unix.NFTA_CT_KEY)) == unix.NFT_CT_STATE {
			return operandState
		}
	case "payload":
		const protocolField = 9
		if parseUint32(findAttr(data, unix.NFTA_PAYLOAD_BASE)) == unix.NFT_PAYLOAD_NETWORK_HEADER {
			fields := map[Field]operand{protocolField: operandProtocol, Source: operandSource}
			return fields[Field(parseUint32(findAttr(data, unix.NFTA_PAYLOAD_OFFSET)))]
		}
	}
	return operandOther
}

// comparison records a test of the loaded operand. equal is set if the operand must have the given value.
func (p *ruleParser) comparison(equal bool, value []byte) {
	switch p.loaded {
	case operandFamily:
		if !equal || !bytes.Equal(value, []byte{unix.NFPROTO_IPV4}) {
			p.narrow(ScopeSpecific)
		}
	case operandProtocol:
		p.protocol = true
	case operandState:
		p.narrow(ScopeGeneral)
	default:
		p.narrow(ScopeSpecific)
	}

	if equal && p.loaded == operandInput {
		p.InBy = untilZero(value)
	}
	if equal && p.loaded == operandMark && len(value) == 4 {
		p.Mark = binary.NativeEndian.Uint32(value)
	}
	if equal && p.loaded == operandSource && len(value) <= 4 {
		var addr, mask [4]byte
		copy(addr[:], value)
		copy(mask[:], bytes.Repeat([]byte{0xff}, len(value))) // a prefix of whole bytes needs no mask
		copy(mask[:], p.mask)
		p.From = netip.PrefixFrom(netip.AddrFrom4(addr), bits.OnesCount32(binary.BigEndian.Uint32(mask[:])))
	}
}

func (p *ruleParser) verdict(attrs []byte) {
	if attrs != nil { // otherwise the expression loads a value
		p.Action, p.Target = parseVerdict(attrs)
	}
}

// verdictActions has the action for each of the kernel's verdict codes. The first two are NF_DROP and NF_ACCEPT.
var verdictActions = map[int32]Action{0: ActionRefuse, 1: ActionAccept, unix.NFT_RETURN: ActionReturn,
	unix.NFT_JUMP: ActionJump, unix.NFT_GOTO: ActionGoto}

func parseVerdict(attrs []byte) (a Action, target string) {
	code := int32(parseUint32(findAttr(attrs, unix.NFTA_VERDICT_CODE)))
	return verdictActions[code], parseString(findAttr(attrs, unix.NFTA_VERDICT_CHAIN))
}

func (p *ruleParser) iptablesMatch(name string, info []byte) {
	switch {
	case name == "comment": // as iptables-restore writes it
		p.Comment = untilZero(info)
	case name == "state", name == "limit", name == "conntrack" && matchesOnlyState(info):
		p.narrow(ScopeGeneral)
	default:
		p.narrow(ScopeSpecific)
	}

	p.Remembers = p.Remembers || name == "recent"
	if name == "mark" && len(info) >= 4 {
		p.Mark = binary.NativeEndian.Uint32(info)
	}
}

// matchesOnlyState reports whether a struct xt_conntrack_mtinfo3 tests neither addresses, ports nor translation.
func matchesOnlyState(info []byte) bool {
	const (
		stateFlags       = 1 | 1<<13   // XT_CONNTRACK_STATE, XT_CONNTRACK_STATE_ALIAS
		translatedStates = 1<<6 | 1<<7 // XT_CONNTRACK_STATE_SNAT, XT_CONNTRACK_STATE_DNAT
	)
	if len(info) < ctStates+2 {
		return false
	}

	flags, states := binary.NativeEndian.Uint16(info[ctFlags:]), binary.NativeEndian.Uint16(info[ctStates:])
	return flags&^stateFlags == 0 && states&translatedStates == 0
}

func (p *ruleParser) iptablesTarget(name string) {
	switch name {
	case "REJECT", "DROP":
		p.Action, p.rejects = ActionRefuse, name == "REJECT"
	case "LOG", "NFLOG":
	default:
		p.Action, p.Queues = ActionOther, name == "NFQUEUE"
	}
}

func untilZero(b []byte) string {
	text, _, _ := bytes.Cut(b, []byte{0})
	return string(text)
}
