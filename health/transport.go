package health

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/network/portcheck"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

const setNetworkCommand = "drover operator network set-config"

// checkTransport reports problems with the pod network's links between ready nodes.
func (o *overview) checkTransport() {
	var nodes []*state.Node
	for n := range o.snap.Nodes() {
		if n.Status == state.NodeStatusReady && n.HasPods() {
			nodes = append(nodes, n)
		}
	}
	slices.SortFunc(nodes, func(a, b *state.Node) int { return strings.Compare(a.Name, b.Name) })

	blocked := func([]state.SitePath) state.Problem { return noWireGuardProblem(nodes) }
	if !o.reportPaths(state.SitePathNoWireGuard, blocked) { // allowing plaintext would not help between sites
		o.checkEncryption(nodes)
	}
	o.checkPathMTU(nodes)
}

func podNetworkSubject() state.Subject {
	return state.Subject{Type: "cluster", Name: "Pod network"}
}

// checkEncryption reports blocked links as a problem and unencrypted links as a warning.
func (o *overview) checkEncryption(nodes []*state.Node) {
	mode := o.snap.NetworkSettings().EncryptionMode()
	var plain []*state.Node
	for _, n := range nodes {
		switch {
		case mode == state.EncryptionOff || n.NetKey == "":
			plain = append(plain, n)
		case !n.Encrypts():
			o.add(encryptionLostProblem(n))
		}
	}
	if unproven := portcheck.Unproven(o.snap); len(unproven) > 0 {
		o.add(unprovenPortProblem(unproven))
		return
	}
	if len(plain) == 0 || len(nodes) == 1 {
		return
	}
	pairs := func(n int) int { return n * (n - 1) / 2 }
	links := fmt.Sprintf("%d of %d links between nodes", pairs(len(nodes))-pairs(len(nodes)-len(plain)),
		pairs(len(nodes)))
	p := state.Problem{Kind: state.ProblemEncryption, Subject: podNetworkSubject(),
		What: "traffic is unencrypted on " + links, Why: describeUnencrypted(plain)}
	switch mode {
	case state.EncryptionOff:
		p.Why = "Encryption is disabled."
		if o.severalSites() {
			p.What = "traffic is encrypted only between sites"
		}
		p.Suggestions = []state.Suggested{{Text: "Enable encryption", Command: setNetworkCommand +
			" --encryption required"}}
		o.warn(p)
	case state.EncryptionRequired:
		p.What = "traffic is blocked on " + links + ", because encryption is required"
		p.Suggestions = []state.Suggested{{Text: "Allow unencrypted links",
			Command: setNetworkCommand + " --encryption preferred"}}
		o.add(p)
	default:
		o.warn(p)
	}
}

// unprovenPortProblem describes the nodes for which an upgraded cluster waits before it starts to encrypt.
func unprovenPortProblem(nodes []*state.Node) state.Problem {
	var closed, silent []string
	for _, n := range nodes {
		if peers := n.Attributes[portcheck.AttrUnreached]; peers != "" {
			closed = append(closed, "from "+n.Name+" to "+peers)
		} else {
			silent = append(silent, n.Name)
		}
	}

	why := fmt.Sprintf("Open UDP port %d between all nodes, and encryption starts.", state.EncryptedOverlayPort)
	if len(closed) > 0 {
		why += " Probes get no reply " + strings.Join(closed[:min(len(closed), maxNamed)], "; ") + "."
	}
	if len(silent) > 0 {
		why += " No result from " + wording.FirstNames(silent, maxNamed) + ": each node must run an upgraded agent."
	}

	return state.Problem{
		Kind: state.ProblemEncryption, Subject: podNetworkSubject(),
		What: "traffic between nodes is still unencrypted", Why: why,
		Suggestions: []state.Suggested{
			{Text: "To keep plaintext, disable encryption", Command: setNetworkCommand + " --encryption off"},
		},
	}
}

func encryptionLostProblem(n *state.Node) state.Problem {
	return state.Problem{
		Kind: state.ProblemEncryption, Subject: status.NodeSubject(n),
		What:      "node can no longer encrypt pod network traffic",
		Condition: state.ConditionEncryptionFailing,
		Why: wording.Sentence(n.Attributes[state.AttrUnencrypted]) +
			" Traffic between this node and nodes that encrypt is blocked.",
		Suggestions: []state.Suggested{
			{Text: "Move its allocations to other nodes", Command: nodeCommand("drain", n)},
			{Text: "Or disable encryption for the whole cluster", Command: setNetworkCommand + " --encryption off"},
		},
	}
}

// describeUnencrypted lists the nodes that do not encrypt, grouped by reason.
func describeUnencrypted(nodes []*state.Node) string {
	var reasons, out []string
	names := map[string][]string{}
	for _, n := range nodes {
		reason := cmp.Or(n.Attributes[state.AttrUnencrypted], "the agent reports no WireGuard key")
		if names[reason] == nil {
			reasons = append(reasons, reason)
		}
		names[reason] = append(names[reason], n.Name)
	}
	for _, reason := range reasons[:min(len(reasons), maxNamed)] {
		out = append(out, wording.Sentence("on "+wording.FirstNames(names[reason], maxNamed)+", "+reason))
	}
	return strings.Join(out, " ")
}

// checkPathMTU reports one problem for all paths that drop full-size packets, with the MTU that works on all of them.
func (o *overview) checkPathMTU(nodes []*state.Node) {
	var paths []string
	works, set := state.MaxPodMTU, o.snap.NetworkSettings().MTU
	for _, n := range nodes {
		mtu, err := strconv.Atoi(n.Attributes[state.AttrPathMTU])
		if err != nil || set != 0 && set <= mtu { // the node has not applied the setting yet
			continue
		}
		works = min(works, mtu)
		paths = append(paths, n.Name+" to "+n.Attributes[state.AttrPathPeer])
	}
	if len(paths) == 0 {
		return
	}
	o.add(state.Problem{
		Kind: state.ProblemMTU, Subject: podNetworkSubject(), What: "full-size packets are dropped between nodes",
		Condition: state.ConditionPathMTUTooLow,
		Why: fmt.Sprintf("Small packets arrive and large ones do not, so connections open and then hang: %s. "+
			"Packets of up to %d bytes arrive.", wording.FirstNames(paths, maxNamed), works),
		Suggestions: []state.Suggested{{Text: "Fix the network path, or lower the MTU",
			Command: fmt.Sprintf("%s --mtu %d", setNetworkCommand, works)}},
	})
}
