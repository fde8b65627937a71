//go:build linux

package preflight

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// internalMark is like podMark, for the packets between allocations and for replies.
const internalMark = 0x1800

// checkPodTraffic reports if a table that the agent cannot change drops the forwarded packets of allocations, or their
// DNS queries to the node.
func (r *ruleset) checkPodTraffic(f Firewall) (out []api.Finding) {
	outgoing := packet{protocol: "tcp", port: 49152, src: f.pod, in: "dr1-1", out: f.iface, mark: podMark}
	query := packet{protocol: "udp", port: 53, src: f.pod, dst: netip.MustParseAddr(state.ResolverAddr), in: "dr1-1",
		mark: podMark}

	var dropped, commands []string
	check := func(chains []string, p packet, traffic string) {
		for _, chain := range chains {
			if passes, _ := r.passes(chain, p); passes == no {
				dropped = appendUnique(dropped, traffic)
				commands = append(commands, r.acceptPodsCommands(chain, p)...)
			}
		}
	}
	check(r.forwards, outgoing, "forwarded packets")
	check(r.inputs, query, "DNS queries")
	if len(dropped) == 0 {
		return r.checkMarks(outgoing, query)
	}

	name, fix, commands := r.podFix(commands)
	found := finding(NameFirewall, api.FindingFailed, "%s drops %s of allocations", name, List(dropped))
	return []api.Finding{withFix(found, fix, commands...)}
}

// podFix returns the name of the firewall, and how to apply the results of acceptPodsCommands to it.
func (r *ruleset) podFix(rules []string) (name, fix string, commands []string) {
	switch {
	case r.table == firewalldTable:
		return "firewalld", "Add the interfaces of the pod network to the trusted zone:",
			[]string{"firewall-cmd --permanent --zone=trusted --add-interface=dr+", "firewall-cmd --reload"}
	case r.owned:
		return "nftables (table " + r.table + ")",
			"Only the program that owns the table can change it. Add these rules to its configuration:", rules
	}
	return r.tool, "Accept this traffic, and add the same rules to the firewall's saved configuration:", rules
}

// checkMarks reports the rules that accept every packet with podMark or internalMark, whichever program has set it.
func (r *ruleset) checkMarks(outgoing, query packet) []api.Finding {
	var commands, deletions []string
	for _, base := range slices.Concat(r.forwards, r.inputs) {
		p := outgoing
		if slices.Contains(r.inputs, base) {
			p = query
		}

		marks := r.acceptedMarks(base)
		if len(marks) > 0 {
			commands = append(commands, r.acceptPodsCommands(base, p)...)
		}
		for _, mark := range marks {
			deletions = append(deletions,
				fmt.Sprintf("%s -D %s -m mark --mark %#[3]x/%#[3]x -j ACCEPT", r.tool, base, mark))
		}
	}
	if len(commands) == 0 {
		return nil
	}

	name, fix, commands := r.podFix(commands)
	if r.legacy() {
		commands = append(commands, deletions...)
	}
	found := finding(NameFirewall, api.FindingWarning, "%s accepts the packet mark %#x, which a VPN may also set", name,
		podMark)
	return []api.Finding{withFix(found, "Replace the rules for that mark. "+fix, commands...)}
}

// acceptedMarks returns the mark of each rule in a chain that accepts any packet with podMark or internalMark.
func (r *ruleset) acceptedMarks(name string) (marks []uint32) {
	c := r.chains[name]
	if c == nil {
		return nil
	}

	for _, x := range c.rules {
		accepts := func(mark uint32) bool { return x.verdict == "accept" && x.test(packet{mark: mark}) == yes }
		switch {
		case accepts(0):
		case accepts(podMark):
			marks = append(marks, podMark)
		case accepts(internalMark):
			marks = append(marks, internalMark)
		}
	}
	return marks
}

// defaultPolicyIndex returns the index of the first rule of a chain that certainly drops p, or the number of rules.
func (r *ruleset) defaultPolicyIndex(base string, p packet) int {
	rules := r.chains[base].rules
	for i, x := range rules {
		if o, continues := r.apply(base, x, p, map[string]outcome{}); !continues && !o.accepted && x.test(p) == yes {
			return i
		}
	}
	return len(rules)
}

// acceptPodsCommands returns the commands that make a base chain accept the traffic of allocations, such as p. With
// iptables, the rules follow as many of the administrator's as possible, so that those apply to published ports.
func (r *ruleset) acceptPodsCommands(base string, p packet) (commands []string) {
	isInput := slices.Contains(r.inputs, base)
	if !r.legacy() {
		matches := []string{`iifname '"dr*"'`, `oifname '"dr*"'`}
		if isInput {
			matches = []string{`iifname '"dr*"' ip daddr ` + state.ResolverAddr, `iifname '"dr*"' ip protocol icmp`,
				"udp dport 4790-4791"}
		}
		for _, m := range matches {
			commands = append(commands,
				fmt.Sprintf("nft insert rule %s %s %s accept", r.quotedTable(), wording.ShellQuote(base), m))
		}
		return commands
	}

	accept := func(position string, matches ...string) {
		for _, m := range matches {
			commands = append(commands, fmt.Sprintf("%s %s %s -j ACCEPT", r.tool, position, m))
		}
	}
	if isInput {
		accept("-I "+base, "-i dr+ -d "+state.ResolverAddr, "-i dr+ -p icmp", "-p udp --dport 4790:4791")
		return commands
	}

	position := "-A " + base
	if i := r.defaultPolicyIndex(base, p); i < len(r.chains[base].rules) {
		position = fmt.Sprintf("-I %s %d", base, i+1)
	}
	const reply = " -m conntrack --ctdir REPLY"
	accept(position, "-i dr+", "-o dr+")
	accept("-I "+base, "-i dr+ -o dr+", "-i dr+"+reply, "-o dr+"+reply)
	return commands
}
