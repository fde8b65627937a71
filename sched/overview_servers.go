package sched

import (
	"fmt"
	"regexp"

	"github.com/drover-io/drover/state"
)

// voters warns of a cluster with two voters, or with fewer than it wants. A single server is taken as deliberate unless
// the cluster has had others or was told to want more.
func (o *overview) voters() {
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
		p.Suggestions = []state.Suggested{o.addServer()}
		if c.Voters == 1 {
			p.Suggestions = append(p.Suggestions, state.Suggested{
				Text: "If one server is intended", Command: "drover server wanted 1"})
		}
	case c.Voters == 2:
		p.What = "2 voters, although 1 is wanted"
		p.Suggestions = []state.Suggested{
			{Text: "Remove one of them, or want three and add a server", Command: "drover server wanted 3"}}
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

// addServer says how the cluster gets another server.
func (o *overview) addServer() state.Suggested {
	if o.snap.Secured() {
		return state.Suggested{
			Text: "Add a server: on a new machine, run the join command printed by", Command: "drover invite"}
	}
	return state.Suggested{
		Text:    "Add a server: on a new machine, run",
		Command: "drover agent --server --client --insecure --data-dir /var/lib/drover --retry-join " + o.leaderHost(),
	}
}

// leaderHost is where a new agent of an open cluster finds the others.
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

// removal suggests to remove a machine: by its name, or by its ID if the name would not identify it.
func (o *overview) removal(id, name string) state.Suggested {
	if o.named == nil {
		o.named = o.machinesByName()
	}
	if len(o.named[name]) > 1 || !plainName.MatchString(name) {
		name = id
	}
	return state.Suggested{Text: "If the machine is permanently gone, remove it", Command: "drover node remove " + name}
}

// machinesByName returns the IDs of the machines that have each name.
func (o *overview) machinesByName() map[string]map[string]bool {
	named := map[string]map[string]bool{}
	note := func(id, name string) {
		if named[name] == nil {
			named[name] = map[string]bool{}
		}
		if !o.snap.WasRemoved(id) {
			named[name][id] = true
		}
	}
	for n := range o.snap.Nodes() {
		note(n.ID, n.Name)
	}
	for n := range o.snap.TrustedNodes() {
		note(n.NodeID, n.Name)
	}
	for _, s := range o.out.Cluster.Servers {
		note(s.ID, s.Name)
	}
	return named
}
