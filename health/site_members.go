package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
	"github.com/drover-io/drover/status"
)

// checkSiteNames reports the signs that separate networks share the name of a site. A join cannot detect that while the
// site's other nodes are offline. It follows checkPaths.
func (o *overview) checkSiteNames() {
	if !o.severalSites() {
		return
	}

	causes := o.checkSharedAddresses()
	for i := range o.out.Problems {
		p := &o.out.Problems[i]
		if p.Kind != state.ProblemNetwork {
			continue
		}
		if a, b := o.separatedNodes(p); a != nil {
			p.Cause = cmp.Or(p.Cause, causes[a.Site])
			p.Why += fmt.Sprintf(" %s and %s are both in site %s. If they are in different networks, restart the "+
				"agents of one network with another --site.", a.Name, b.Name, site.Name(a.Site))
		}
	}
}

// checkSharedAddresses reports each site where two ready nodes have one address, and returns the problem IDs by site.
func (o *overview) checkSharedAddresses() map[string]string {
	causes, owners := map[string]string{}, map[[3]string]*state.Node{}
	for n := range o.snap.Nodes() {
		if o.lost[n.ID] || n.HTTPAddr == "" || causes[n.Site] != "" {
			continue
		}
		key := [3]string{n.Site, n.HostIP, n.HTTPAddr} // agents that share a machine differ in their ports
		other := owners[key]
		if other == nil {
			owners[key] = n
			continue
		}

		name := site.Name(n.Site)
		p := state.Problem{
			Kind: state.ProblemSite, Subject: state.Subject{Type: "site", ID: name, Name: name},
			What: "site has two nodes with the address " + n.HostIP, NodeIDs: []string{other.ID, n.ID},
			Why: fmt.Sprintf("%s and %s cannot reach each other. If they are in different networks, restart the "+
				"agents of one network with another --site. Otherwise, change the address of one.", other.Name, n.Name),
			Suggestions: []state.Suggested{{Text: "View the nodes", Command: "drover node list"}},
		}
		o.add(p)
		causes[n.Site] = problemID(p.Kind, p.Subject)
	}
	return causes
}

// separatedNodes returns the ends of a failing path within a site that a problem covers, or nil.
func (o *overview) separatedNodes(p *state.Problem) (from, to *state.Node) {
	for n := range o.snap.Nodes() {
		for _, c := range n.Conditions {
			peer := o.snap.Node(c.Subject)
			if c.Code != p.Condition || peer == nil || peer.Site != n.Site || o.lost[n.ID] || o.lost[peer.ID] {
				continue
			}
			if coversPath(p, n.ID, peer.ID) {
				return n, peer
			}
		}
	}
	return nil, nil
}

// checkUnregistered warns of workers that have joined recently, but have no node. An older member may have lost its
// node to garbage collection.
func (o *overview) checkUnregistered() {
	const grace, recent = 2 * time.Minute, 24 * time.Hour

	var names []string
	var id string
	for m := range o.snap.TrustedNodes() {
		age := time.Duration(o.now - m.Time)
		if !m.Server && age > grace && age < recent && o.snap.Node(m.NodeID) == nil {
			names, id = append(names, m.Name), m.NodeID
		}
	}
	if len(names) == 0 {
		return
	}

	slices.Sort(names)
	o.warn(state.Problem{
		Kind: state.ProblemNode, Subject: status.ClusterSubject(),
		What: "machines have joined, but are not registered: " + wording.FirstNames(names, maxNamed),
		Why:  "Check that their agents are running. An agent logs why the servers refuse its registration.",
		Suggestions: []state.Suggested{
			{Text: "If " + o.snap.TrustedNode(id).Name + " is gone, remove it", Command: "drover node remove " + id},
		},
	})
}
