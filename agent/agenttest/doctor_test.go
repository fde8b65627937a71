package agenttest

import (
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

// TestDiagnosisNeedsNoLeader checks that root on a worker can diagnose clock skew and two unreachable servers while the
// cluster has no leader.
func TestDiagnosisNeedsNoLeader(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		worker := c.Nodes[3]
		diagnose := func() *api.Diagnosis {
			d, err := worker.Root().Diagnose(t.Context(), api.AgentRef{}, false)
			if err != nil {
				t.Fatal(err)
			}
			// The simulated network carries gossip streams separately from TCP, so this probe cannot succeed. A test in
			// e2e covers the port.
			d.Probes = slices.DeleteFunc(d.Probes, func(p api.PortProbe) bool {
				return p.Purpose == api.PurposeGossip && p.Protocol == "tcp"
			})
			return d
		}
		d := diagnose()
		if len(d.Probes) != 3*3*2 || slices.ContainsFunc(d.Probes, func(p api.PortProbe) bool {
			return p.Status != api.FindingOK
		}) {
			t.Errorf("want three ports of three nodes, open in both directions: %+v", d.Probes)
		}

		c.Net.Isolate(c.Nodes[1].Host)
		c.Net.Isolate(c.Nodes[2].Host)
		worker.Skew.Store(int64(10 * time.Second))
		time.Sleep(time.Minute)
		d = diagnose()
		for _, p := range d.Probes {
			want := api.FindingOK
			if p.ToID == c.Nodes[1].ID() || p.ToID == c.Nodes[2].ID() {
				want = api.FindingFailed
			} else if p.FromID == c.Nodes[1].ID() || p.FromID == c.Nodes[2].ID() {
				want = api.FindingSkipped
			}
			if p.Status != want {
				t.Errorf("want %s: %+v", want, p)
			}
		}
		if !slices.ContainsFunc(d.Findings, func(f api.Finding) bool {
			return f.Node == c.Nodes[0].Name && f.Message == "the clock is 10s behind that of "+worker.Name
		}) {
			t.Errorf("clock skew was not reported: %+v", d.Findings)
		}
	})
}

// TestDiagnosisSkipsRemovedNode checks that a node that was just removed is not probed, although gossip still lists it.
func TestDiagnosisSkipsRemovedNode(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		leader, id := c.Leader(), c.Nodes[3].ID()
		c.Nodes[3].Die()
		if _, err := leader.API.RemoveNode(t.Context(), id, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		d, err := leader.Root().Diagnose(t.Context(), api.AgentRef{}, true)
		if err != nil {
			t.Fatal(err)
		}
		if len(d.Probes) == 0 || slices.ContainsFunc(d.Probes, func(p api.PortProbe) bool { return p.ToID == id }) {
			t.Errorf("want probes of the other servers only: %+v", d.Probes)
		}
	})
}
