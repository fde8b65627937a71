package health

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/order"
)

// noReason explains a failure for which the node gave no message.
const noReason = "the node did not report a reason"

// checkReadyNode reports broken components of a ready node. A component that the node never had is a problem only if an
// allocation on the node needs it.
func (o *overview) checkReadyNode(n *state.Node) {
	o.checkPodNetwork(n)
	o.checkDNS(n)
	o.checkShares(n)
	o.checkDrivers(n)
	o.checkAbortedDrain(n)
}

// checkAbortedDrain reports a drain that the cluster has canceled, because no client may have been monitoring it.
func (o *overview) checkAbortedDrain(n *state.Node) {
	if !n.DrainAborted {
		return
	}

	o.warn(state.Problem{
		Kind: state.ProblemNode, Subject: status.NodeSubject(n), What: "drain has failed",
		Why: "A service was stopped for a volume that then could not leave the node. The drain was canceled and the " +
			"node is eligible again, so that the service can run there.",
		Suggestions: []state.Suggested{
			{Text: "List what cannot leave", Command: nodeCommand("drain --dry-run", n)},
			{Text: "Dismiss this warning", Command: nodeCommand("drain --disable", n)},
		},
	})
}

// desiredOn returns the matching allocations that should be running on a node.
func (o *overview) desiredOn(n *state.Node, match func(*state.Alloc) bool) (out []*state.Alloc) {
	for a := range o.snap.AllocsByNode(n.ID) {
		if !a.TerminalClient() && !a.TerminalDesired() && match(a) {
			out = append(out, a)
		}
	}
	return out
}

// checkPodNetwork reports a node whose pod network has failed, entirely or in part.
func (o *overview) checkPodNetwork(n *state.Node) {
	failure := n.Attributes[state.AttrPodsFault]
	if failure == "" && (n.PodsWork() || o.snap.HeldOn(n.ID).Slots == nil) { // nil if it has used no pod address
		return
	}
	lost := o.desiredOn(n, func(a *state.Alloc) bool { return !n.Reaches(a) })
	if failure == "" && len(lost) == 0 {
		return
	}
	p := state.Problem{
		Kind: state.ProblemNetwork, Subject: status.NodeSubject(n), What: "pod network is degraded",
		Condition:   state.ConditionPodNetworkFailing,
		Why:         wording.Sentence(cmp.Or(failure, n.Attributes[state.AttrNoPods], noReason)),
		Count:       len(lost),
		Suggestions: []state.Suggested{{Text: "View the node", Command: nodeCommand("status", n)}},
	}
	if !n.PodsWork() {
		p.What = "node has no pod network"
		p.Why += " Allocations that need the pod network are not placed on this node."
	}
	if len(lost) > 0 {
		o.markUnreachable(lost)
		p.Why += fmt.Sprintf(" Unreachable allocations: %d.", len(lost))
		p.Suggestions = append(p.Suggestions, state.Suggested{Text: "Move its allocations to other nodes",
			Command: nodeCommand("drain", n)})
	}
	o.add(p)
}

// markUnreachable forces an inspection of the allocations' jobs, even though the allocations report themselves healthy.
func (o *overview) markUnreachable(allocs []*state.Alloc) {
	for _, a := range allocs {
		o.unreachable[order.JobOf(a)] = true
	}
}

// checkShares reports a node whose mounted network shares do not work.
func (o *overview) checkShares(n *state.Node) {
	if failure := n.Attributes[state.AttrShareProblem]; failure != "" {
		o.add(state.Problem{
			Kind: state.ProblemVolume, Subject: status.NodeSubject(n), What: "a network share is unavailable",
			Condition:   state.ConditionShareFailing,
			Why:         wording.Sentence(failure) + " Tasks that access it wait until the server responds.",
			Suggestions: []state.Suggested{{Text: "List the volumes and their users", Command: "drover volume list"}},
		})
	}
}

// checkDNS reports a node whose DNS server does not resolve service names.
func (o *overview) checkDNS(n *state.Node) {
	if failure := n.Attributes[state.AttrNamesFault]; failure != "" {
		o.add(state.Problem{
			Kind: state.ProblemDNS, Subject: status.NodeSubject(n), What: "DNS server is not resolving service names",
			Condition:   state.ConditionDNSFailing,
			Why:         wording.Sentence(failure),
			Suggestions: []state.Suggested{{Text: "View the node", Command: nodeCommand("status", n)}},
		})
	}
}

// checkCatalog warns about the nodes that cannot open a port of the Consul-compatible catalog. It is not a problem,
// because the program that has the port is usually Consul.
func (o *overview) checkCatalog() {
	var nodes []*state.Node
	for n := range o.snap.Nodes() {
		if n.Attributes[state.AttrCatalogFault] != "" && n.Status != state.NodeStatusDown {
			nodes = append(nodes, n)
		}
	}
	if len(nodes) == 0 {
		return
	}
	n := slices.MinFunc(nodes, func(a, b *state.Node) int { return strings.Compare(a.Name, b.Name) })
	p := state.Problem{
		Kind: state.ProblemDNS, Subject: status.NodeSubject(n), What: "Consul catalog is not fully available",
		Condition: state.ConditionCatalogFailing,
		Why: wording.Sentence(n.Attributes[state.AttrCatalogFault]) + " Free the port, or set enabled = false in the " +
			"consul_catalog block of the agent's configuration.",
		Suggestions: []state.Suggested{{Text: "View the node", Command: nodeCommand("status", n)}},
	}
	if len(nodes) > 1 {
		p.Why += fmt.Sprintf(" Other affected nodes: %d.", len(nodes)-1)
	}
	o.warn(p)
}

// checkDrivers reports a node that has an unhealthy driver that is installed or in use, or that has no healthy driver.
func (o *overview) checkDrivers(n *state.Node) {
	var names []string
	works := slices.ContainsFunc(slices.Collect(maps.Values(n.Drivers)),
		func(d state.DriverInfo) bool { return d.Healthy })
	for name, d := range n.Drivers {
		if !d.Healthy && (d.Detected || !works || o.usesDriver(n, name)) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	o.add(state.Problem{
		Kind: state.ProblemDriver, Subject: status.NodeSubject(n),
		Condition:   state.ConditionDriverFailing,
		What:        "unhealthy driver: " + strings.Join(names, ", "),
		Why:         wording.Sentence(cmp.Or(n.Drivers[names[0]].HealthDescription, noReason)),
		Suggestions: []state.Suggested{{Text: "View the node's drivers", Command: nodeCommand("status", n)}},
	})
}

// usesDriver reports whether a task that should be running on a node needs a driver.
func (o *overview) usesDriver(n *state.Node, driver string) bool {
	return len(o.desiredOn(n, func(a *state.Alloc) bool {
		g := o.snap.JobGroupOf(a).Group
		return g != nil && slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return state.DriverOf(&t) == driver })
	})) > 0
}

// checkVoters warns if the cluster has two voters or fewer voters than desired. A single server is assumed to be
// intentional, unless the cluster has had other servers or is configured for more.
func (o *overview) checkVoters() {
	c := &o.out.Cluster
	c.WantedServers = o.snap.WantedServers()
	p := state.Problem{
		Kind: state.ProblemVoters, Subject: state.Subject{Type: "cluster", Name: "Servers"},
		What: fmt.Sprintf("%d of %d desired voters", c.Voters, c.WantedServers),
		Why:  fmt.Sprintf("Failure tolerance: %d instead of %d.", (c.Voters-1)/2, (c.WantedServers-1)/2),
	}
	if c.Voters == 2 {
		p.Why = "Two voters tolerate no failure: if either server fails, the cluster loses quorum."
	}
	switch {
	case c.Leader == "" || c.Voters == 0:
		return
	case c.Voters < c.WantedServers && (c.Voters > 1 || o.snap.WantedServersSet() || o.hadServers()):
		p.Suggestions = []state.Suggested{o.suggestAddServer()}
		if c.Voters == 1 {
			p.Suggestions = append(p.Suggestions, state.Suggested{
				Text: "If a single server is intended", Command: "drover server wanted 1"})
		}
	case c.Voters == 2:
		p.What = "2 voters, but only 1 is wanted"
		p.Suggestions = []state.Suggested{
			{Text: "Remove one server, or raise the target to three and add a server",
				Command: "drover server wanted 3"}}
	default:
		return
	}
	o.warn(p)
}

// hadServers reports whether a cluster with one voter has had another server.
func (o *overview) hadServers() bool {
	for n := range o.snap.RemovedNodes() {
		if n.Server {
			return true
		}
	}
	servers := 0
	for n := range o.snap.TrustedNodes() {
		if n.Server {
			servers++
		}
	}
	return servers > 1
}

// suggestAddServer returns instructions for adding a server.
func (o *overview) suggestAddServer() state.Suggested {
	if o.severalSites() {
		return state.Suggested{
			Text:    "Add a server: on a new machine, add --site and --public-address to the join command printed by",
			Command: "drover invite",
		}
	}
	if o.snap.Secured() {
		return state.Suggested{
			Text: "Add a server: on a new machine, run the join command printed by", Command: "drover invite"}
	}
	return state.Suggested{
		Text: "Add a server: on a new machine, run",
		Command: wording.Command("agent --server --client --insecure --data-dir /var/lib/drover --retry-join", "",
			o.leaderHost()),
	}
}

// leaderHost returns the address at which a new agent joins an insecure cluster.
func (o *overview) leaderHost() string {
	for _, s := range o.out.Cluster.Servers {
		if s.Leader && s.GossipAddr != "" {
			return s.GossipAddr
		}
	}
	return o.out.Cluster.Leader
}

// plainName matches the names that need no quotes in a shell, and no escaping in a URL's path.
var plainName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// nodeArgument returns a node's name for use in a command, or its ID if the name is ambiguous or needs quoting.
func (o *overview) nodeArgument(id, name string) string {
	if o.idsByName == nil {
		o.idsByName = o.nodeIDsByName()
	}
	if len(o.idsByName[name]) > 1 || !plainName.MatchString(name) {
		return id
	}
	return name
}

func (o *overview) suggestRemoval(id, name string) state.Suggested {
	return state.Suggested{
		Text:    "If the node has failed permanently, remove it",
		Command: wording.Command("node remove", "", o.nodeArgument(id, name)),
	}
}

// nodeIDsByName returns the IDs of all nodes and servers, by name.
func (o *overview) nodeIDsByName() map[string]map[string]bool {
	named := map[string]map[string]bool{}
	add := func(id, name string) {
		if named[name] == nil {
			named[name] = map[string]bool{}
		}
		if !o.snap.WasRemoved(id) {
			named[name][id] = true
		}
	}
	for n := range o.snap.Nodes() {
		add(n.ID, n.Name)
	}
	for n := range o.snap.TrustedNodes() {
		add(n.NodeID, n.Name)
	}
	for _, s := range o.out.Cluster.Servers {
		add(s.ID, s.Name)
	}
	return named
}

// effectOfNoLeader describes what the lack of a leader means for the workloads.
func (o *overview) effectOfNoLeader() string {
	const others = "keep running, but no changes can be made, and a node that reboots starts no tasks."
	for range o.snap.LeasedAllocs() {
		return fmt.Sprintf("Singletons are stopped within %s, and start again once there is a leader. "+
			"Other workloads %s", state.LeaseKillAfter, others)
	}
	return "Workloads " + others
}
