//go:build linux

package preflight

import (
	"cmp"
	"net/netip"
	"strconv"
	"strings"
)

// truth is the three-valued result of a match. Logical AND is min, and logical OR is max.
type truth int

const (
	no    truth = iota
	maybe       // the result depends on an unknown field, or the match is not supported
	yes
)

func truthOf(b bool) truth {
	if b {
		return yes
	}
	return no
}

func (t truth) not() truth { return yes - t }

// packet is the first packet of a connection. Zero values are unknown, except for the mark.
type packet struct {
	protocol string
	port     int
	src, dst netip.Addr
	in, out  string // interfaces
	mark     uint32
}

// match tests a packet.
type match func(p packet) truth

func always(t truth) match { return func(packet) truth { return t } }

// rule is an iptables or nftables rule.
type rule struct {
	matches []match
	verdict string // "accept", "drop", "return", "jump", "goto", "unknown", or "" to continue
	target  string // chain name for jump and goto
}

// test reports whether all matches of the rule apply to p.
func (x rule) test(p packet) truth {
	matched := yes
	for _, m := range x.matches {
		matched = min(matched, m(p))
	}
	return matched
}

type chain struct {
	rules []rule
	drops bool // whether the chain's policy is drop
}

// ruleset is one table. A packet must pass every input chain of every table.
type ruleset struct {
	tool   string // the command that modifies the table
	table  string // family and name, for nft
	chains map[string]*chain
	inputs []string

	forwards []string // the base chains for forwarded packets
	outputs  []string // the base chains for the machine's own packets
	owned    bool     // only the process that has created the table may change it
}

// outcome is the set of possible results for a packet in a chain.
type outcome struct {
	accepted, returned bool
	droppedIn          string // the chain that may drop the packet; "" if none does
}

// passes reports whether a packet passes a base chain, and if not, which chain drops it.
func (r *ruleset) passes(base string, p packet) (truth, string) {
	o := r.walk(base, p, map[string]outcome{})
	if c := r.chains[base]; o.returned && c != nil && c.drops {
		o.droppedIn = cmp.Or(o.droppedIn, base)
	} else if o.returned {
		o.accepted = true
	}
	switch {
	case o.droppedIn == "":
		return yes, ""
	case o.accepted:
		return maybe, ""
	}
	return no, o.droppedIn
}

// walk returns the outcome for p in the named chain. It follows both branches of each rule that may or may not match.
func (r *ruleset) walk(name string, p packet, seen map[string]outcome) outcome {
	c := r.chains[name]
	if known, ok := seen[name]; ok {
		return known
	} else if c == nil {
		return outcome{returned: true}
	}
	seen[name] = outcome{} // the kernel rejects loops
	o, reachesEnd := outcome{}, true
	for _, x := range c.rules {
		matched := x.test(p)
		if matched == no {
			continue
		}
		result, continues := r.apply(name, x, p, seen)
		o.accepted = o.accepted || result.accepted
		o.returned = o.returned || result.returned
		o.droppedIn = cmp.Or(o.droppedIn, result.droppedIn)
		if matched == yes && !continues {
			reachesEnd = false
			break
		}
	}
	o.returned = o.returned || reachesEnd
	seen[name] = o
	return o
}

// apply returns the outcome of a matching rule, and whether the packet may continue to the next rule.
func (r *ruleset) apply(in string, x rule, p packet, seen map[string]outcome) (o outcome, continues bool) {
	switch x.verdict {
	case "accept":
		return outcome{accepted: true}, false
	case "drop":
		return outcome{droppedIn: in}, false
	case "return":
		return outcome{returned: true}, false
	case "goto":
		return r.walk(x.target, p, seen), false
	case "jump":
		o = r.walk(x.target, p, seen)
		continues, o.returned = o.returned, false
		return o, continues
	case "unknown":
		return outcome{accepted: true, droppedIn: in}, true
	}
	return outcome{}, true
}

// The following functions compare a packet field with a value in iptables syntax.

func isProtocol(have, want string) truth {
	return truthOf(want == have || want == "all" || want == map[string]string{"tcp": "6", "udp": "17"}[have])
}

// inPorts matches port against a single port ("80") or a range ("80:90").
func inPorts(port int, ports string) truth {
	first, last, isRange := strings.Cut(ports, ":")
	if !isRange {
		last = first
	}
	low, err := strconv.Atoi(first)
	high, parseErr := strconv.Atoi(last)
	if err != nil || parseErr != nil || port == 0 {
		return maybe
	}
	return truthOf(low <= port && port <= high)
}

// inNetwork matches addr against an address or a prefix.
func inNetwork(addr netip.Addr, network string) truth {
	prefix, err := netip.ParsePrefix(network)
	if single, parseErr := netip.ParseAddr(network); parseErr == nil {
		prefix, err = netip.PrefixFrom(single, single.BitLen()), nil
	}
	switch {
	case err != nil:
		return maybe
	case addr.IsValid():
		return truthOf(prefix.Contains(addr))
	case prefix.Bits() == 0:
		return yes
	case prefix.Addr().IsLoopback(), prefix.Addr().IsMulticast(): // no node has such an address
		return no
	}
	return maybe
}

// isInterface matches an interface name against a name that may end in a wildcard.
func isInterface(have, want string) truth {
	prefix := strings.TrimRight(want, "+*")
	switch {
	case have == "" && want == "lo":
		return no
	case have == "":
		return maybe
	}
	return truthOf(have == want || prefix != want && strings.HasPrefix(have, prefix))
}
