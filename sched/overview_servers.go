package sched

import (
	"fmt"
	"regexp"

	"github.com/drover-io/drover/state"
)

// checkVoters warns if the cluster has two voters or fewer voters than desired. A single server is assumed to be
// intentional, unless the cluster has had other servers or is configured for more.
func (o *overview) checkVoters() {
	c := &o.out.Cluster
	c.WantedServers = o.snap.WantedServers()
	p := state.Problem{
		Kind: state.ProblemVoters, Subject: state.Subject{Type: "cluster", Name: "Servers"},
		What: fmt.Sprintf("%d of %d wanted voters", c.Voters, c.WantedServers),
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
	if o.snap.Secured() {
		return state.Suggested{
			Text: "Add a server: on a new machine, run the join command printed by", Command: "drover invite"}
	}
	return state.Suggested{
		Text:    "Add a server: on a new machine, run",
		Command: "drover agent --server --client --insecure --data-dir /var/lib/drover --retry-join " + o.leaderHost(),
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

// suggestRemoval suggests removing a node: by name, or by ID if the name is ambiguous or needs quoting.
func (o *overview) suggestRemoval(id, name string) state.Suggested {
	if o.idsByName == nil {
		o.idsByName = o.nodeIDsByName()
	}
	if len(o.idsByName[name]) > 1 || !plainName.MatchString(name) {
		name = id
	}
	return state.Suggested{Text: "If the node has failed permanently, remove it", Command: "drover node remove " + name}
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
