//go:build linux

package preflight

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

const saveRules = "and add the same rules to the firewall's saved configuration:"

// checkOutput reports the output chains that keep the node from reaching its allocations or its peers.
func (r *ruleset) checkOutput(s Spec, f Firewall) (out []api.Finding) {
	const highPort = 49152
	resolver := netip.MustParseAddr(state.ResolverAddr)
	toPods := []packet{
		{protocol: "tcp", port: highPort, src: s.Addr, dst: f.pod, out: "dr1-1", mark: podMark},
		{protocol: "udp", port: highPort, src: resolver, dst: f.pod, out: "dr1-1", mark: podMark},
	}
	checksPods := s.Tasks && !s.Addr.Is6() && (r.readOnly() || s.hasAgentRules(f))

	for _, chain := range r.outputs {
		drops := func(p packet) bool {
			passes, _ := r.passes(chain, p)
			return passes == no
		}

		var blocked, commands []string
		if checksPods && slices.ContainsFunc(toPods, drops) {
			blocked = append(blocked, "allocations (health checks, the ingress and DNS)")
			commands = append(commands, r.allowOutputCommand(chain, netip.Addr{}))
		}
		for _, peer := range s.Peers {
			if slices.ContainsFunc(s.packetsTo(peer, f.iface), drops) {
				blocked = appendUnique(blocked, "other nodes")
				commands = append(commands, r.allowOutputCommand(chain, peer))
			}
		}
		if len(blocked) == 0 {
			continue
		}

		found := finding(NameFirewall, api.FindingFailed, "%s blocks outgoing traffic to %s", r.describe(chain),
			List(blocked))
		if r.isUfw() {
			out = append(out, withFix(found, "Allow it:", commands...))
		} else {
			out = append(out, withFix(found, "Allow it, "+saveRules, commands...))
		}
	}
	return out
}

// packetsTo returns the first packets that the node sends to the cluster's ports of a peer.
func (s Spec) packetsTo(peer netip.Addr, iface string) (all []packet) {
	for _, p := range s.inboundPorts() {
		// Only the probes between nodes know which tunnel a cluster uses.
		if p.Purpose != api.PurposeAPI && !p.forPods() {
			port := int(p.Addr.Port())
			all = append(all, packet{protocol: p.Protocol, port: port, src: s.Addr, dst: peer, out: iface})
		}
	}
	return all
}

// allowOutputCommand returns the command that allows packets to a peer, or to the pod network if peer is invalid.
func (r *ruleset) allowOutputCommand(chain string, peer netip.Addr) string {
	ufw, nft, iptables := "on dr+", `oifname '"dr*"'`, "-o dr+"
	if peer.IsValid() {
		ufw, nft, iptables = "to "+peer.String(), "ip daddr "+peer.String(), "-d "+peer.String()
	}
	if peer.Is6() {
		nft = "ip6 daddr " + peer.String()
	}

	switch {
	case r.isUfw():
		return "ufw prepend allow out " + ufw
	case r.tool == "nft":
		return fmt.Sprintf("nft insert rule %s %s %s accept", r.quotedTable(), wording.ShellQuote(chain), nft)
	}
	return fmt.Sprintf("%s -I %s %s -j ACCEPT", r.command(), chain, iptables)
}

// checkEgress warns if explicit rules in a table that has the agent's rules drop the connections that tasks open to
// any other network. That may be intended, or be an allowlist that predates the pod network.
func (r *ruleset) checkEgress(f Firewall) (out []api.Finding) {
	https := packet{protocol: "tcp", port: 443, src: f.pod, in: "dr1-1", out: f.iface, mark: podMark}
	for _, base := range r.forwards {
		passes, chain := r.passes(base, https)
		if passes != no {
			continue
		}

		verdict := "return" // the rest of the base chain still applies
		if chain == base {
			verdict = "accept"
		}
		command := fmt.Sprintf("%s -I %s -i dr+ -j %s",
			r.command(), wording.ShellQuote(chain), strings.ToUpper(verdict))
		if r.tool == "nft" {
			command = fmt.Sprintf(`nft insert rule %s %s iifname '"dr*"' %s`, r.quotedTable(), wording.ShellQuote(chain),
				verdict)
		}

		found := finding(NameFirewall, api.FindingWarning, "a rule in chain %s drops the connections that tasks open "+
			"to other networks", chain)
		out = append(out, withFix(found, "If tasks need them, allow them, "+saveRules, command))
	}
	return out
}
