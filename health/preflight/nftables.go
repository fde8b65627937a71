//go:build linux

package preflight

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// object is a JSON object of libnftables-json(5).
type object = map[string]any

// nftParser translates the rules of one table.
type nftParser struct {
	sets map[string][]any // the elements of named sets and maps, by "@name"
	ipv6 bool
}

// parseNft parses the output of `nft -j list table`.
func parseNft(table string, text []byte, ipv6 bool) (*ruleset, error) {
	type set struct {
		Name string
		Elem []any
	}
	var doc struct {
		Nftables []struct {
			Chain    *struct{ Name, Type, Hook, Policy string }
			Set, Map *set
			Rule     *struct {
				Chain, Comment string
				Expr           []any
			}
		}
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("parse table %s: %w", table, err)
	}
	r := &ruleset{tool: "nft", table: table, chains: map[string]*chain{}}
	n := nftParser{sets: map[string][]any{}, ipv6: ipv6}
	for _, x := range doc.Nftables {
		switch {
		case x.Set != nil:
			n.sets["@"+x.Set.Name] = x.Set.Elem
		case x.Map != nil:
			n.sets["@"+x.Map.Name] = x.Map.Elem
		case x.Chain != nil:
			r.chains[x.Chain.Name] = &chain{drops: x.Chain.Policy == "drop"}
			if x.Chain.Type == "filter" && x.Chain.Hook == "input" {
				r.inputs = append(r.inputs, x.Chain.Name)
			}
			if x.Chain.Type == "filter" && x.Chain.Hook == "forward" {
				r.forwards = append(r.forwards, x.Chain.Name)
			}
			if x.Chain.Type == "filter" && x.Chain.Hook == "output" {
				r.outputs = append(r.outputs, x.Chain.Name)
			}
		}
	}
	for _, x := range doc.Nftables {
		if x.Rule != nil && r.chains[x.Rule.Chain] != nil && x.Rule.Comment != internalComment {
			c := r.chains[x.Rule.Chain]
			c.rules = append(c.rules, n.rules(x.Rule.Expr)...)
		}
	}
	return r, nil
}

// singleEntry returns the key and value of a JSON object that has one entry.
func singleEntry(v any) (key string, value any) {
	o, _ := v.(object)
	for key, value := range o {
		return key, value
	}
	return "", nil
}

// rules translates the statements of one nftables rule. A verdict map yields one rule per element.
func (n nftParser) rules(statements []any) []rule {
	var x rule
	for _, s := range statements {
		kind, value := singleEntry(s)
		arg, _ := value.(object)
		switch kind {
		case "counter", "log", "comment", "mangle", "set":
		case "match":
			x.matches = append(x.matches, n.match(arg))
		case "vmap":
			return n.verdictMap(x.matches, arg)
		case "accept", "drop", "return", "continue":
			x.verdict = kind
		case "reject":
			x.verdict = "drop"
		case "jump", "goto":
			x.verdict, x.target = kind, fmt.Sprint(arg["target"])
		case "queue":
			x.verdict = "unknown"
		case "xt": // an iptables extension, whose arguments nft does not show
			x.matches = append(x.matches, always(maybe))
			if arg == nil || arg["name"] == "REJECT" {
				x.verdict = "unknown"
			}
		default:
			x.matches = append(x.matches, always(maybe))
		}
	}
	return []rule{x}
}

func (n nftParser) verdictMap(before []match, arg object) (out []rule) {
	elements, ok := n.elements(arg["data"])
	if !ok {
		return []rule{{matches: before, verdict: "unknown"}}
	}
	for _, e := range elements {
		if pair, _ := e.([]any); len(pair) == 2 {
			x := n.rules(pair[1:])[0]
			x.matches = append([]match{n.match(object{"op": "==", "left": arg["key"], "right": pair[0]})}, before...)
			out = append(out, x)
		}
	}
	return out
}

// elements returns the elements of a list, an anonymous set or a named set.
func (n nftParser) elements(v any) ([]any, bool) {
	if kind, value := singleEntry(v); kind == "set" {
		v = value
	}
	if name, ok := v.(string); ok {
		list, ok := n.sets[name]
		return list, ok
	}
	list, ok := v.([]any)
	return list, ok
}

func (n nftParser) match(arg object) match {
	op := arg["op"]
	if op != "==" && op != "in" && op != "!=" {
		return always(maybe)
	}
	values, isSet := n.elements(arg["right"])
	if !isSet {
		values = []any{arg["right"]}
	}
	applies, equals := n.field(arg["left"])
	return func(p packet) (t truth) {
		for _, v := range values {
			if text, ok := valueText(v); ok {
				t = max(t, equals(p, text))
			} else {
				t = max(t, maybe)
			}
		}
		if op == "!=" {
			t = t.not()
		}
		return min(applies(p), t)
	}
}

// valueText formats a value in iptables syntax.
func valueText(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, !strings.HasPrefix(v, "@")
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), true
	}
	kind, value := singleEntry(v)
	arg, _ := value.(object)
	if bounds, _ := value.([]any); kind == "range" && len(bounds) == 2 {
		return fmt.Sprintf("%v:%v", bounds[0], bounds[1]), true
	}
	if kind == "elem" {
		return valueText(arg["val"])
	}
	return fmt.Sprintf("%v/%v", arg["addr"], arg["len"]), kind == "prefix"
}

// comparison compares a field of a packet with one value.
type comparison func(p packet, value string) truth

// field returns a match for packets that have the header that an expression reads, and a comparison for its value.
func (n nftParser) field(left any) (match, comparison) {
	kind, value := singleEntry(left)
	if operands, _ := value.([]any); kind == "&" && len(operands) == 2 {
		if inner, _ := singleEntry(operands[0]); inner == "meta" {
			applies, equals := n.field(operands[0])
			mask, _ := operands[1].(float64)
			return applies, func(p packet, v string) truth {
				p.mark &= uint32(mask)
				return equals(p, v)
			}
		}
	}
	arg, _ := value.(object)
	if kind != "payload" {
		return always(yes), n.comparison(fmt.Sprint(kind, " ", arg["key"]))
	}
	equals := n.comparison(fmt.Sprint(arg["field"]))
	switch header := arg["protocol"]; header {
	case "ip", "ip6":
		return always(truthOf(n.ipv6 == (header == "ip6"))), equals
	case "tcp", "udp", "icmp", "icmpv6", "igmp", "sctp", "dccp", "udplite", "esp", "ah":
		return func(p packet) truth { return truthOf(header == p.protocol) }, equals
	}
	return always(yes), equals
}

func (n nftParser) comparison(field string) comparison {
	switch field {
	case "dport":
		return func(p packet, v string) truth { return inPorts(p.port, v) }
	case "saddr":
		return func(p packet, v string) truth { return inNetwork(p.src, v) }
	case "daddr":
		return func(p packet, v string) truth { return inNetwork(p.dst, v) }
	case "protocol", "nexthdr", "meta l4proto":
		return func(p packet, v string) truth { return isProtocol(p.protocol, v) }
	case "meta iif", "meta iifname":
		return func(p packet, v string) truth { return isInterface(p.in, v) }
	case "meta oif", "meta oifname":
		return func(p packet, v string) truth { return isInterface(p.out, v) }
	case "meta nfproto":
		return func(_ packet, v string) truth { return truthOf(n.ipv6 == (v == "ipv6")) }
	case "ct state":
		return func(_ packet, v string) truth { return truthOf(v == "new") }
	case "meta pkttype":
		return func(_ packet, v string) truth { return truthOf(v == "host" || v == "unicast") }
	case "ct status":
		return func(packet, string) truth { return no }
	case "meta mark":
		return func(p packet, v string) truth { return truthOf(v == fmt.Sprint(p.mark)) }
	}
	return func(packet, string) truth { return maybe }
}
