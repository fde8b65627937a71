//go:build linux

package preflight

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
)

// podMark is a packet mark that version 0.7.0 had administrators accept in the tables that the agent cannot change:
// those of iptables-legacy, and those that another process owns. The agent sets it while such a rule exists.
const podMark = 0x1000

// internalComment is that of the agent's rules for replies and for traffic between allocations. No check evaluates such
// a packet, so these rules are skipped.
const internalComment = "drover: internal"

const firewalldTable = "inet firewalld"

// quotedTable returns the family and name of an nftables table for a command line.
func (r *ruleset) quotedTable() string {
	family, name, _ := strings.Cut(r.table, " ")
	return family + " " + wording.ShellQuote(name)
}

func (r *ruleset) legacy() bool { return strings.HasSuffix(r.tool, "-legacy") }

func (r *ruleset) isUfw() bool {
	return r.chains["ufw-user-input"] != nil || r.chains["ufw6-user-input"] != nil
}

// command returns the name by which administrators call the table's tool.
func (r *ruleset) command() string { return strings.TrimSuffix(r.tool, "-nft") }

// describe names the firewall that has a base chain.
func (r *ruleset) describe(chain string) string {
	switch {
	case r.isUfw():
		return "ufw"
	case r.tool == "nft":
		return fmt.Sprintf("nftables (table %s, chain %s)", r.table, chain)
	}
	return r.command()
}

// readOnly reports whether the agent cannot add its rules to the table.
func (r *ruleset) readOnly() bool { return r.legacy() || r.owned }

// chainResult is the result of evaluating one input chain for the ports of a Spec.
type chainResult struct {
	*ruleset
	input     string
	blocked   []Port
	from      []netip.Addr // the peers that are blocked
	droppedIn []string
	uncertain []Port
}

// aloneInSite reports whether the node uses sites, and knows of no other node in its own.
func (s Spec) aloneInSite() bool { return !s.location.IsZero() && len(s.Peers) == 0 }

// inboundPorts returns the ports to which other machines connect.
func (s Spec) inboundPorts() []Port {
	return slices.DeleteFunc(slices.Concat(s.Listeners, s.PodPorts), func(p Port) bool {
		onlyWithinSite := !s.location.Public() || p.Purpose == api.PurposeOverlay
		unused := onlyWithinSite && s.aloneInSite()
		return unused || p.Addr.Addr().IsLoopback() || s.Addr.IsLoopback()
	})
}

func checkFirewall(s Spec, f Firewall) []api.Finding {
	ports := s.inboundPorts()
	var out []api.Finding
	var uncertain, closed []Port
	var toOpen []string // the commands that open the closed ports to a future node
	for _, r := range f.rulesets {
		for _, input := range r.inputs {
			res := r.evaluate(input, ports, s, f.iface)
			switch {
			case !slices.ContainsFunc(res.blocked, r.needsManualRule):
			case len(s.Peers) > 0:
				out = append(out, res.finding(len(s.Peers)))
			default: // no node is known to need the ports
				closed = append(closed, res.blocked...)
				_, _, commands := res.fixCommands([]string{"ADDRESS"}, s.Addr.Is6())
				toOpen = append(toOpen, commands...)
			}
			for _, p := range res.uncertain {
				uncertain = appendUnique(uncertain, p)
			}
		}
		out = slices.Concat(out, r.checkForwarding(s, f), r.checkOutput(s, f))
	}
	switch {
	case len(out) > 0:
	case len(ports) == 0 && s.aloneInSite():
		out = append(out, finding(NameFirewall, api.FindingSkipped, "only nodes of the same site connect to this "+
			"machine, and none is known"))
	case len(ports) == 0:
		out = append(out, finding(NameFirewall, api.FindingSkipped, "the agent listens on loopback only"))
	case f.err != nil:
		reason := strings.ReplaceAll(f.err.Error(), "\n", "; ")
		out = append(out, finding(NameFirewall, api.FindingSkipped, "%s", reason))
	case len(closed) > 0:
		out = append(out, s.closedPortsFinding(closed, toOpen))
	case len(uncertain) > 0:
		out = append(out, finding(NameFirewall, api.FindingSkipped, "whether the rules accept %s depends on the "+
			"sender, or on matches that cannot be evaluated", List(uncertain)))
	default:
		out = append(out, finding(NameFirewall, api.FindingOK, "no input rule blocks the cluster's ports"))
	}
	return out
}

// checkForwarding checks what a table does to the packets that allocations send.
func (r *ruleset) checkForwarding(s Spec, f Firewall) []api.Finding {
	switch {
	case !s.Tasks || s.Addr.Is6():
		return nil
	case r.readOnly():
		return r.checkPodTraffic(f)
	case s.hasAgentRules(f):
		return r.checkEgress(f)
	}
	return nil
}

// hasAgentRules reports whether the agent has added its rules to the tables that it can change.
func (s Spec) hasAgentRules(f Firewall) bool { return s.Agent == AgentServing && f.pod.IsValid() }

// closedPortsFinding returns the finding for blocked ports of a node that knows no other node in its site.
func (s Spec) closedPortsFinding(closed []Port, toOpen []string) api.Finding {
	ports := slices.DeleteFunc(s.inboundPorts(), func(p Port) bool { return !slices.Contains(closed, p) })
	needed := slices.DeleteFunc(slices.Clone(ports), func(p Port) bool { return p.Purpose == api.PurposeAPI })
	if s.location.Public() && len(needed) > 0 {
		return withFix(finding(NameFirewall, api.FindingWarning, "the firewall blocks %s", List(needed)),
			"If the cluster has other sites, open these ports to their public addresses.")
	}

	f := finding(NameFirewall, api.FindingOK, "the firewall blocks %s, which no other node needs yet", List(ports))
	return withFix(f, "Before you add a machine, open them to its ADDRESS:", toOpen...)
}

// needsManualRule reports whether the operator must open p, because the rule that the agent adds does not cover it.
func (r *ruleset) needsManualRule(p Port) bool { return !p.forPods() || r.readOnly() }

func (r *ruleset) evaluate(input string, ports []Port, s Spec, iface string) chainResult {
	res := chainResult{ruleset: r, input: input}
	sources := s.Peers
	if len(sources) == 0 {
		sources = []netip.Addr{{}}
	}
	for _, port := range ports {
		p := packet{protocol: port.Protocol, port: int(port.Addr.Port()), dst: s.Addr, in: iface}
		if port.forPods() && r.readOnly() {
			p.mark = podMark
		}
		for _, p.src = range sources {
			switch passes, in := r.passes(input, p); {
			case passes == no:
				res.blocked = appendUnique(res.blocked, port)
				res.droppedIn = appendUnique(res.droppedIn, in)
				res.from = appendUnique(res.from, p.src)
			case passes == maybe && r.needsManualRule(port):
				res.uncertain = appendUnique(res.uncertain, port)
			}
		}
	}
	return res
}

func (res chainResult) finding(peers int) api.Finding {
	var from []string
	for _, peer := range res.from {
		from = append(from, peer.String())
	}

	name, fix, commands := res.fixCommands(from, res.from[0].Is6())
	f := finding(NameFirewall, api.FindingWarning, "%s blocks %s", name, List(res.blocked))
	if len(res.from) < peers {
		f.Message += " from " + List(res.from)
	}
	// A blocked API port is only a warning, because nodes do not use each other's API.
	if slices.ContainsFunc(res.blocked, func(p Port) bool {
		return p.Purpose != api.PurposeAPI && res.needsManualRule(p)
	}) {
		f.Status = api.FindingFailed
	}
	return withFix(f, fix, commands...)
}

// fixCommands returns the name of the firewall, and the instruction and commands that open the blocked ports to
// the given peers.
func (res chainResult) fixCommands(peers []string, ipv6 bool) (name, fix string, commands []string) {
	const (
		open    = "Open the ports to every other node:"
		persist = "Open the ports to every other node, " + saveRules
	)
	tool := res.command()
	family, ruleFamily := "ip", "ipv4"
	if ipv6 {
		family, ruleFamily = "ip6", "ipv6"
	}

	switch {
	case res.isUfw():
		allow := "ufw allow"
		if slices.ContainsFunc(res.droppedIn, func(c string) bool { return strings.HasSuffix(c, "-user-input") }) {
			allow = "ufw prepend allow" // ahead of the rule that denies them
		}
		return "ufw", open, res.perPeer(peers, allow+" from %[1]s to any port %[3]s proto %[2]s")
	case res.table == firewalldTable:
		return "firewalld", open, res.firewalldCommands(peers, ruleFamily)
	case res.tool == "nft":
		chainSpec := strings.ReplaceAll(res.quotedTable()+" "+wording.ShellQuote(res.input), "%", "%%")
		return res.describe(res.input), persist,
			res.perPeer(peers, "nft insert rule "+chainSpec+" "+family+" saddr %s %s dport '{ %s }' accept")
	}
	return tool, persist, res.perPeer(peers, tool+" -I INPUT -s %s -p %s -m multiport --dports %s -j ACCEPT")
}

func (res chainResult) firewalldCommands(peers []string, family string) (commands []string) {
	command := "firewall-cmd --permanent"
	if zone, ok := strings.CutPrefix(res.droppedIn[0], "filter_IN_"); ok && !strings.Contains(zone, "_") {
		command += " --zone=" + wording.ShellQuote(zone)
	}

	const richRule = "%s --add-rich-rule='rule family=%s source address=%s port port=%d protocol=%s accept'"
	for _, peer := range peers {
		for _, p := range res.blocked {
			commands = append(commands, fmt.Sprintf(richRule, command, family, peer, p.Addr.Port(), p.Protocol))
		}
	}
	return append(commands, "firewall-cmd --reload")
}

// perPeer returns one command for each peer and protocol, by applying format to the peer, the protocol and its
// blocked ports.
func (res chainResult) perPeer(peers []string, format string) (commands []string) {
	numbers := map[string][]string{}
	for _, p := range res.blocked {
		numbers[p.Protocol] = append(numbers[p.Protocol], strconv.Itoa(int(p.Addr.Port())))
	}

	for _, peer := range peers {
		for _, protocol := range slices.Sorted(maps.Keys(numbers)) {
			commands = append(commands, fmt.Sprintf(format, peer, protocol, strings.Join(numbers[protocol], ",")))
		}
	}
	return commands
}
