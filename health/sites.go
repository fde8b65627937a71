package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
	"github.com/drover-io/drover/status"
)

func (o *overview) severalSites() bool { return len(o.sites.Sites) > 1 }

func suggestSiteList() state.Suggested {
	return state.Suggested{Text: "View the sites", Command: "drover site list"}
}

// checkSites reports the problems of a cluster with several sites. It follows the checks of servers and nodes.
func (o *overview) checkSites() {
	if !o.severalSites() {
		return
	}

	o.checkUnreachableSites()
	o.checkPublicServers()
	o.reportPaths(state.SitePathNoRelay, o.noRelayProblem)
	o.reportPaths(state.SitePathRelayDown, o.relayDownProblem)
	o.reportPaths(state.SitePathPacketLoss, o.packetLossProblem)
}

// checkUnreachableSites reports each site that is cut off, as the cause of its machines' problems.
func (o *overview) checkUnreachableSites() {
	causes := map[string]string{} // by machine ID
	for _, s := range o.sites.Sites {
		if s.Status != state.SiteUnreachable {
			continue
		}
		silent := slices.DeleteFunc(slices.Clone(o.sites.Machines(s.Name)), o.awaitsCloneCheck)
		if len(silent) == 0 {
			continue
		}

		p := state.Problem{
			Kind: state.ProblemSite, Subject: state.Subject{Type: "site", ID: s.Name, Name: s.Name},
			What: "site is unreachable", Suggestions: []state.Suggested{suggestSiteList()},
			Why: "None of its nodes is connected to the servers. Check the site's uplink, and that its machines and " +
				"agents are running. If the site is only cut off, its tasks keep running, except singletons.",
		}
		for _, id := range silent {
			causes[id] = problemID(p.Kind, p.Subject)
			if n := o.snap.Node(id); n != nil {
				p.Since = max(p.Since, n.StatusUpdatedAt)
			}
		}
		if s.Public < s.Nodes {
			p.Suggestions = append(p.Suggestions, state.Suggested{
				Text: "If the servers have new public addresses, as after a restore, run on each of its nodes the " +
					"`drover join` printed by",
				Command: "drover invite --worker",
			})
		}
		o.add(p)
	}

	for i := range o.out.Problems {
		switch p := &o.out.Problems[i]; {
		case ofMachine(p):
			p.Cause = cmp.Or(p.Cause, causes[p.Subject.ID])
		case p.Kind == state.ProblemHeld:
			p.Cause = o.holdCause(causes)
		}
	}
}

// holdCause returns one of the causes if every node that the eviction guard may hold has one, or "".
func (o *overview) holdCause(causes map[string]string) (cause string) {
	for n := range o.snap.Nodes() {
		if !o.lost[n.ID] || n.Status == state.NodeStatusDown {
			continue
		}
		if cause = causes[n.ID]; cause == "" {
			break
		}
	}
	return cause
}

func (o *overview) checkPublicServers() {
	for _, s := range o.out.Cluster.Servers {
		if !s.Alive || s.PublicAddress != "" {
			continue
		}
		o.add(state.Problem{
			Kind: state.ProblemSite, Subject: serverSubject(s),
			What: "server has no public address", Suggestions: []state.Suggested{suggestSiteList()},
			Why: fmt.Sprintf("Nodes outside site %s cannot connect to it. Restart its agent with --public-address "+
				"set to the IPv4 address at which they reach the machine, and open 4647/tcp, 4648/tcp, 4648/udp and "+
				"%d/udp there.", site.Name(s.Site), state.EncryptedOverlayPort),
		})
	}
}

// reportPaths adds one problem for all paths between sites that have a fault, and reports whether there are any.
func (o *overview) reportPaths(fault state.SitePathFault, problem func([]state.SitePath) state.Problem) bool {
	var paths []state.SitePath
	var pairs []string
	for _, path := range o.sites.Paths {
		if path.Fault == fault {
			paths, pairs = append(paths, path), append(pairs, path.A+" and "+path.B)
		}
	}
	if len(paths) == 0 {
		return false
	}

	p := problem(paths)
	p.Kind, p.Subject = state.ProblemSite, podNetworkSubject()
	p.Subject.ID = string(fault) // each fault is a separate alert
	p.What += " between sites " + strings.Join(pairs[:min(len(pairs), maxNamed)], "; ")
	if more := len(pairs) - maxNamed; more > 0 {
		p.What += fmt.Sprintf("; and %d more", more)
	}
	o.out.Problems = append(o.out.Problems, p)

	for _, path := range paths {
		o.sitePathCauses[[2]string{path.A, path.B}] = problemID(nameOf(&p), p.Subject)
	}
	return true
}

// sitePathCause returns the ID of a problem if all paths between two sets of nodes cross a faulty path between sites.
func (o *overview) sitePathCause(sources, targets []string) (cause string) {
	for _, from := range sources {
		for _, to := range targets {
			source, target := o.snap.Node(from), o.snap.Node(to)
			if source == nil || target == nil {
				return ""
			}

			a, b := site.Name(source.Site), site.Name(target.Site)
			if cause = o.sitePathCauses[[2]string{min(a, b), max(a, b)}]; cause == "" {
				return ""
			}
		}
	}
	return cause
}

// noWireGuardProblem describes why some of the nodes exchange no traffic with other sites.
func noWireGuardProblem(nodes []*state.Node) state.Problem {
	plain := slices.DeleteFunc(slices.Clone(nodes), (*state.Node).Encrypts)
	return state.Problem{
		What: "traffic is blocked", Suggestions: []state.Suggested{suggestSiteList()},
		Why: "Traffic between sites requires WireGuard. " + describeUnencrypted(plain),
	}
}

func (o *overview) noRelayProblem([]state.SitePath) state.Problem {
	p := state.Problem{
		What: "no relay forwards traffic",
		Why: "Nodes without a public address reach such nodes in other sites only through a relay: a server that " +
			"runs workloads, or an approved worker that has a public address.",
	}

	for n := range o.snap.PresentNodes() {
		usable := n.Location().Public() && n.HasPods() && n.Encrypts()
		isServer := slices.ContainsFunc(o.out.Cluster.Servers, func(s state.ServerHealth) bool { return s.ID == n.ID })
		switch approved := n.Relay || isServer; {
		case usable && approved && o.lost[n.ID]:
			p.Cause = problemID(state.ProblemNode, status.NodeSubject(n))
		case usable && !approved && n.Impairment() == "":
			p.Suggestions = []state.Suggested{{
				Text:    "Approve a worker, which can then read and forge this traffic",
				Command: wording.Command("node relay --enable", "", o.nodeArgument(n.ID, n.Name)),
			}}
		}
	}

	if p.Suggestions == nil {
		p.Suggestions = []state.Suggested{{
			Text:    "Add a worker to approve: add --site and --public-address to the join command printed by",
			Command: "drover invite --worker",
		}}
	}
	return p
}

func (o *overview) relayDownProblem(paths []state.SitePath) state.Problem {
	p := o.noRelayProblem(paths)
	p.What = "the relay " + paths[0].Relay + " does not forward traffic"
	p.Cause = problemID(state.ProblemNode, state.Subject{Type: "node", ID: paths[0].RelayID})
	return p
}

func (o *overview) packetLossProblem(paths []state.SitePath) state.Problem {
	p := state.Problem{
		What: "packets are lost", Condition: state.ConditionPodPathFailing,
		Suggestions: []state.Suggested{{Text: "Test each port", Command: "drover doctor"}},
	}

	sites, relays := map[string]bool{}, map[string]bool{}
	for _, path := range paths {
		sites[path.A], sites[path.B], relays[path.RelayID] = true, true, true
	}

	var public, failing []string
	for n := range o.snap.PresentNodes() {
		if onPath := sites[site.Name(n.Site)] || relays[n.ID]; !onPath || o.lost[n.ID] {
			continue
		}
		if n.Location().Public() {
			public = append(public, n.Name+" at "+n.PublicAddress)
		}
		for _, c := range n.Conditions {
			if o.sites.Covers(n, c) {
				p.Since = min(cmp.Or(p.Since, c.Since), c.Since)
				target := "all nodes"
				if peer := o.snap.Node(c.Subject); peer != nil {
					target = peer.Name
				}
				failing = append(failing, n.Name+" to "+target)
			}
		}
	}
	slices.Sort(public)
	slices.Sort(failing)

	p.Why = fmt.Sprintf("Probes fail from %s. Services use other endpoints where possible. Allow %d/udp to %s in the "+
		"firewalls of these nodes and sites, and check the links for packet loss.",
		wording.FirstNames(failing, maxNamed), state.EncryptedOverlayPort, wording.FirstNames(public, maxNamed))
	return p
}
