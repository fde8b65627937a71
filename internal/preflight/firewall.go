package preflight

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
)

// podMark is on the packets of the pod network. The agent inserts a rule that accepts them into every table of
// nftables, but cannot change those of iptables-legacy.
const podMark = 0x1000

func (r *ruleset) legacy() bool { return strings.HasSuffix(r.tool, "-legacy") }

// blockage is what one input chain does to the ports of a Spec.
type blockage struct {
	*ruleset
	input     string
	blocked   []Port
	from      []netip.Addr // the peers that are blocked
	droppedIn []string
	uncertain []Port
}

func checkFirewall(s Spec, f Firewall) []api.Finding {
	ports := slices.DeleteFunc(slices.Concat(s.Listeners, s.PodPorts), func(p Port) bool {
		return p.Addr.Addr().IsLoopback() || s.Addr.IsLoopback()
	})
	var out []api.Finding
	var uncertain []Port
	for _, r := range f.rulesets {
		for _, input := range r.inputs {
			b := r.evaluate(input, ports, s, f.iface)
			if slices.ContainsFunc(b.blocked, r.leftToOperator) {
				out = append(out, b.finding(len(s.Peers)))
			}
			for _, p := range b.uncertain {
				uncertain = appendNew(uncertain, p)
			}
		}
		if s.Tasks && r.legacy() && !s.Addr.Is6() {
			out = append(out, r.checkPodTraffic(f.iface)...)
		}
	}
	switch {
	case len(out) > 0:
	case len(ports) == 0:
		out = append(out, finding(NameFirewall, api.FindingSkipped, "the agent listens on loopback only"))
	case f.err != nil:
		why := strings.ReplaceAll(f.err.Error(), "\n", "; ")
		out = append(out, finding(NameFirewall, api.FindingSkipped, "%s", why))
	case len(uncertain) > 0:
		out = append(out, finding(NameFirewall, api.FindingSkipped, "whether the rules accept %s depends on the "+
			"sender, or on matches that cannot be evaluated", List(uncertain)))
	default:
		out = append(out, finding(NameFirewall, api.FindingOK, "no input rule blocks the cluster's ports"))
	}
	return out
}

// leftToOperator reports whether a port stays blocked once the agent has added its rule.
func (r *ruleset) leftToOperator(p Port) bool { return !p.forPods() || r.legacy() }

func (r *ruleset) evaluate(input string, ports []Port, s Spec, iface string) blockage {
	b := blockage{ruleset: r, input: input}
	sources := s.Peers
	if len(sources) == 0 {
		sources = []netip.Addr{{}}
	}
	for _, port := range ports {
		p := packet{protocol: port.Protocol, port: int(port.Addr.Port()), dst: s.Addr, in: iface}
		if port.forPods() && r.legacy() {
			p.mark = podMark
		}
		for _, p.src = range sources {
			switch passes, in := r.passes(input, p); {
			case passes == no:
				b.blocked = appendNew(b.blocked, port)
				b.droppedIn = appendNew(b.droppedIn, in)
				b.from = appendNew(b.from, p.src)
			case passes == maybe && r.leftToOperator(port):
				b.uncertain = appendNew(b.uncertain, port)
			}
		}
	}
	return b
}

func (b blockage) finding(peers int) api.Finding {
	name, fix, commands := b.remedy()
	f := finding(NameFirewall, api.FindingWarning, "%s blocks %s", name, List(b.blocked))
	if len(b.from) < peers {
		f.Message += " from " + List(b.from)
	}
	// Nodes work together without each other's API.
	if slices.ContainsFunc(b.blocked, func(p Port) bool { return p.Purpose != api.PurposeAPI && b.leftToOperator(p) }) {
		f.Status = api.FindingFailed
	}
	return withFix(f, fix, commands...)
}

// remedy names the firewall, and returns the commands that open the blocked ports in it.
func (b blockage) remedy() (name, fix string, commands []string) {
	const persist = "Open them, and add the same rules to the firewall's saved configuration:"
	tool := strings.TrimSuffix(b.tool, "-nft")
	switch {
	case b.chains["ufw-user-input"] != nil || b.chains["ufw6-user-input"] != nil:
		allow := "ufw allow"
		if slices.ContainsFunc(b.droppedIn, func(c string) bool { return strings.HasSuffix(c, "-user-input") }) {
			allow = "ufw prepend allow" // ahead of the rule that denies them
		}
		return "ufw", "Open them:", b.perProtocol(allow + " %[2]s/%[1]s")
	case b.table == "inet firewalld":
		command := "firewall-cmd --permanent"
		if zone, ok := strings.CutPrefix(b.droppedIn[0], "filter_IN_"); ok && !strings.Contains(zone, "_") {
			command += " --zone=" + shellWord(zone)
		}
		for _, p := range b.blocked {
			command += " --add-port=" + p.String()
		}
		return "firewalld", "Open them:", []string{command, "firewall-cmd --reload"}
	case b.tool == "nft":
		family, table, _ := strings.Cut(b.table, " ")
		at := strings.ReplaceAll(family+" "+shellWord(table)+" "+shellWord(b.input), "%", "%%")
		return fmt.Sprintf("nftables (table %s, chain %s)", b.table, b.input), persist,
			b.perProtocol("nft insert rule " + at + " %s dport '{ %s }' accept")
	}
	return tool, persist, b.perProtocol(tool + " -I INPUT -p %s -m multiport --dports %s -j ACCEPT")
}

// perProtocol formats a command with each protocol and its blocked ports.
func (b blockage) perProtocol(format string) (commands []string) {
	for _, protocol := range []string{"tcp", "udp"} {
		var numbers []string
		for _, p := range b.blocked {
			if p.Protocol == protocol {
				numbers = append(numbers, strconv.Itoa(int(p.Addr.Port())))
			}
		}
		if len(numbers) > 0 {
			commands = append(commands, fmt.Sprintf(format, protocol, strings.Join(numbers, ",")))
		}
	}
	return commands
}

// shellWord quotes a name that a shell would interpret.
func shellWord(s string) string {
	if regexp.MustCompile(`^[\w./-]+$`).MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// checkPodTraffic reports legacy rules that drop forwarded packets of allocations, or their DNS queries to the node.
func (r *ruleset) checkPodTraffic(iface string) (out []api.Finding) {
	for _, x := range []struct {
		chain, what string
		p           packet
	}{
		{"FORWARD", "forwarded packets", packet{protocol: "tcp", port: 49152, in: "drover0", out: iface}},
		{"INPUT", "DNS queries", packet{protocol: "udp", port: 53, in: "drover0"}},
	} {
		x.p.mark = podMark
		if passes, _ := r.passes(x.chain, x.p); passes == no {
			f := finding(NameFirewall, api.FindingFailed, "%s drops %s of allocations", r.tool, x.what)
			out = append(out, withFix(f, "Accept them, and add the same rule to the firewall's saved configuration:",
				fmt.Sprintf("%s -I %s -m mark --mark %#[3]x/%#[3]x -j ACCEPT", r.tool, x.chain, podMark)))
		}
	}
	return out
}
