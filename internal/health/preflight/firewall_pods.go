//go:build linux

package preflight

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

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
				commands = append(commands, r.acceptPodsCommand(chain, p))
			}
		}
	}
	check(r.forwards, outgoing, "forwarded packets")
	check(r.inputs, query, "DNS queries")
	if len(dropped) == 0 {
		return nil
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

// acceptPodsCommand returns the command that makes a base chain accept a marked packet. With iptables, the rule follows
// as many of the administrator's rules as possible, so that those apply to published ports.
func (r *ruleset) acceptPodsCommand(base string, p packet) string {
	if !r.legacy() {
		return fmt.Sprintf("nft insert rule %s %s meta mark and %#[3]x == %#[3]x accept", r.quotedTable(),
			suggest.Quote(base), podMark)
	}

	position := "-A " + base
	drops := func(x rule) bool {
		o, continues := r.apply(base, x, p, map[string]outcome{})
		return !continues && !o.accepted && !slices.ContainsFunc(x.matches, func(m match) bool { return m(p) != yes })
	}
	if i := slices.IndexFunc(r.chains[base].rules, drops); i >= 0 {
		position = fmt.Sprintf("-I %s %d", base, i+1)
	}
	return fmt.Sprintf("%s %s -m mark --mark %#[3]x/%#[3]x -j ACCEPT", r.tool, position, podMark)
}
