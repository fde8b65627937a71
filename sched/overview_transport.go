package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

const setNetwork = "drover operator network set-config"

// transport reports on the links of the pod network between ready nodes.
func (o *overview) transport() {
	var nodes []*state.Node
	for n := range o.snap.Nodes() {
		if n.Status == state.NodeStatusReady && n.HasPods() {
			nodes = append(nodes, n)
		}
	}
	slices.SortFunc(nodes, func(a, b *state.Node) int { return strings.Compare(a.Name, b.Name) })
	o.encryption(nodes)
	o.pathMTU(nodes)
}

func podNetworkSubject() state.Subject {
	return state.Subject{Type: "cluster", Name: "The pod network"}
}

// encryption adds a problem for links that are blocked, and a warning for those that carry plaintext.
func (o *overview) encryption(nodes []*state.Node) {
	mode := o.snap.NetworkSettings().EncryptionMode()
	var plain []*state.Node
	for _, n := range nodes {
		switch {
		case mode == state.EncryptionOff || n.NetKey == "":
			plain = append(plain, n)
		case !n.Encrypts():
			o.add(stoppedEncrypting(n))
		}
	}
	if len(plain) == 0 || len(nodes) == 1 {
		return
	}
	pairs := func(n int) int { return n * (n - 1) / 2 }
	links := fmt.Sprintf("%d of %d links between nodes", pairs(len(nodes))-pairs(len(nodes)-len(plain)),
		pairs(len(nodes)))
	p := state.Problem{Kind: state.ProblemEncryption, Subject: podNetworkSubject(),
		What: "traffic is unencrypted on " + links, Why: whyUnencrypted(plain)}
	switch mode {
	case state.EncryptionOff:
		p.Why = "Encryption is turned off."
		p.Suggestions = []state.Suggested{{Text: "Turn it on", Command: setNetwork + " --encryption preferred"}}
		o.warn(p)
	case state.EncryptionRequired:
		p.What = "traffic is blocked on " + links + ", because encryption is required"
		if slices.ContainsFunc(plain, func(n *state.Node) bool { return n.Level < 4 }) {
			p.Why += " Older agents ignore the setting and send plaintext to each other: upgrade them."
		}
		p.Suggestions = []state.Suggested{{Text: "Allow unencrypted links",
			Command: setNetwork + " --encryption preferred"}}
		o.add(p)
	default:
		o.warn(p)
	}
}

func stoppedEncrypting(n *state.Node) state.Problem {
	return state.Problem{
		Kind: state.ProblemEncryption, Subject: state.Subject{Type: "node", ID: n.ID, Name: n.Name},
		What: "can no longer encrypt its pod network",
		Why: sentenceOf(n.Attributes[state.AttrUnencrypted]) +
			" Its traffic to and from nodes that encrypt is blocked.",
		Suggestions: []state.Suggested{
			{Text: "Move its allocations to other nodes", Command: "drover node drain " + n.Name},
			{Text: "Or stop encrypting in the whole cluster", Command: setNetwork + " --encryption off"},
		},
	}
}

// whyUnencrypted names the nodes that do not encrypt, grouped by their reasons.
func whyUnencrypted(nodes []*state.Node) string {
	var reasons, out []string
	names := map[string][]string{}
	for _, n := range nodes {
		why := cmp.Or(n.Attributes[state.AttrUnencrypted], "the agent reports no WireGuard key")
		if names[why] == nil {
			reasons = append(reasons, why)
		}
		names[why] = append(names[why], n.Name)
	}
	for _, why := range reasons[:min(len(reasons), maxNamed)] {
		out = append(out, sentenceOf("on "+firstNames(names[why])+", "+why))
	}
	return strings.Join(out, " ")
}

// firstNames lists at most maxNamed names, and counts the others.
func firstNames(names []string) string {
	if more := len(names) - maxNamed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), more)
	}
	return strings.Join(names, ", ")
}

// pathMTU adds one problem for all paths that drop full-size packets, with the MTU that works on all of them.
func (o *overview) pathMTU(nodes []*state.Node) {
	var paths []string
	works, set := state.MaxPodMTU, o.snap.NetworkSettings().MTU
	for _, n := range nodes {
		mtu, err := strconv.Atoi(n.Attributes[state.AttrPathMTU])
		if err != nil || set != 0 && set <= mtu { // the node has yet to learn of the setting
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
		Why: fmt.Sprintf("Small packets arrive and large ones do not, so connections open and then hang: %s. "+
			"Packets of up to %d bytes arrive.", firstNames(paths), works),
		Suggestions: []state.Suggested{{Text: "Repair the path, or lower the MTU",
			Command: fmt.Sprintf("%s --mtu %d", setNetwork, works)}},
	})
}
