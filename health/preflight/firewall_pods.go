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

// internalMark is the mark of the packets between allocations and of replies, to which no explicit rule should apply.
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
		return r.checkLegacyOrder(outgoing)
	}

	name, fix := r.tool, "Accept this traffic, and add the same rules to the firewall's saved configuration:"
	switch {
	case r.table == firewalldTable:
		name, fix = "firewalld", "Add the interfaces of the pod network to the trusted zone:"
		commands = []string{"firewall-cmd --permanent --zone=trusted --add-interface=dr+", "firewall-cmd --reload"}
	case r.owned:
		name = "nftables (table " + r.table + ")"
		fix = "Only the program that owns the table can change it. Add these rules to its configuration:"
	}
	found := finding(NameFirewall, api.FindingFailed, "%s drops %s of allocations", name, List(dropped))
	return []api.Finding{withFix(found, fix, commands...)}
}

// checkLegacyOrder reports a rule for podMark that hides published ports from the administrator's rules.
func (r *ruleset) checkLegacyOrder(outgoing packet) []api.Finding {
	const base = "FORWARD"
	if !r.legacy() || r.chains[base] == nil {
		return nil
	}

	incoming := packet{protocol: "tcp", dst: outgoing.src, in: outgoing.out, out: outgoing.in}
	marked := incoming
	marked.mark = podMark
	rules := r.chains[base].rules[:r.defaultPolicyIndex(base, outgoing)]
	accepts := slices.IndexFunc(rules, func(x rule) bool {
		return x.verdict == "accept" && x.test(marked) == yes && x.test(incoming) == no
	})
	mayDrop := func(x rule) bool {
		o, _ := r.apply(base, x, incoming, map[string]outcome{})
		return o.droppedIn != "" && x.test(incoming) != no
	}
	if accepts < 0 || !slices.ContainsFunc(rules[accepts:], mayDrop) {
		return nil
	}

	f := finding(NameFirewall, api.FindingWarning, "%s accepts connections to published ports ahead of rules that may "+
		"drop them", r.tool)
	commands := append(r.acceptPodsCommands(base, outgoing), r.legacyMarkCommand("-D "+base, podMark))
	return []api.Finding{withFix(f, "Move the rule, also in the firewall's saved configuration:", commands...)}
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

// acceptPodsCommands returns the commands that make a base chain accept a marked packet. With iptables, the rule
// follows as many of the administrator's rules as possible, so that those apply to published ports.
func (r *ruleset) acceptPodsCommands(base string, p packet) []string {
	if !r.legacy() {
		return []string{fmt.Sprintf("nft insert rule %s %s meta mark and %#[3]x == %#[3]x accept", r.quotedTable(),
			wording.ShellQuote(base), podMark)}
	}
	if base == "INPUT" {
		return []string{r.legacyMarkCommand("-I "+base, podMark)}
	}

	position := "-A " + base
	if i := r.defaultPolicyIndex(base, p); i < len(r.chains[base].rules) {
		position = fmt.Sprintf("-I %s %d", base, i+1)
	}
	return []string{r.legacyMarkCommand(position, podMark), r.legacyMarkCommand("-I "+base, internalMark)}
}

func (r *ruleset) legacyMarkCommand(operation string, mark int) string {
	return fmt.Sprintf("%s %s -m mark --mark %#[3]x/%#[3]x -j ACCEPT", r.tool, operation, mark)
}
