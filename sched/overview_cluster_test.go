package sched

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// reporting makes a node report an MTU (0 without a pod network) and attributes, given as name-value pairs.
func reporting(mtu int, pairs ...string) func(*state.Node) {
	return func(n *state.Node) {
		n.MTU = mtu
		for i := 0; i < len(pairs); i += 2 {
			n.Attributes[pairs[i]] = pairs[i+1]
		}
	}
}

func TestHealthReportsOnlyUnexpectedNetworkFailures(t *testing.T) {
	w := healthWorld{newWorld(t, Options{}), t}
	w.node("n1", reporting(0, state.AttrNoPods, "the agent is not root"))
	w.expect("a node that never had a pod network")
	w.node("n1", reporting(0, state.AttrNoPods, "a route overlaps", state.AttrPodsFault, "a route overlaps"))
	o := w.expect("a node that should have one", "network: n1 node has no pod network")
	if len(o.Problems) == 1 && !strings.HasPrefix(o.Problems[0].Why, "A route overlaps.") {
		t.Errorf("the reason is %q", o.Problems[0].Why)
	}
	w.node("n1", reporting(1500, state.AttrNoNames, "no upstream resolver responds"))
	w.expect("service names resolve, and the node has no internet access")
	w.node("n1", reporting(1500, state.AttrNamesFault, "dnsmasq has port 53"))
	w.expect("port 53 is taken", "dns: n1 DNS server is not resolving service names")
}

func TestHealthNamesTheServerOfAnUnavailableShare(t *testing.T) {
	w := healthWorld{newWorld(t, Options{}), t}
	w.node("n1", reporting(1500, state.AttrShareProblem, "NFS server nas: no response"))
	o := w.expect("the server is silent", "volume: n1 a network share is unavailable")
	if len(o.Problems) == 1 && !strings.HasPrefix(o.Problems[0].Why, "NFS server nas: no response.") {
		t.Errorf("the reason is %q", o.Problems[0].Why)
	}
}

func TestAllocationsWithoutTheirPodNetworkGetNoTraffic(t *testing.T) {
	const notReady = "failing: web its allocation is not ready"
	bridge := func(j *state.Job) { j.TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkBridge}} }
	for name, c := range map[string]struct {
		node      func(*state.Node)
		endpoints int
		placed    bool
		problems  []string
	}{
		"an agent of level 3 has given up": {reporting(0, state.AttrNoPods, "a route overlaps"), 0, false,
			[]string{"network: n1 node has no pod network", notReady, noEndpoint}},
		"the network cannot be repaired": {reporting(1500, state.AttrNoPods, "x", state.AttrPodsFault, "x"), 0, false,
			[]string{"network: n1 node has no pod network", notReady, noEndpoint}},
		"its link cannot be repaired": {reporting(1500, state.AttrPodsFault, "x", state.AttrPodsUnreachable, "1,7"), 0,
			true, []string{"network: n1 pod network is degraded", notReady, noEndpoint}},
		"another link cannot be repaired": {reporting(1500, state.AttrPodsFault, "x", state.AttrPodsUnreachable, "11"),
			1, true, []string{"network: n1 pod network is degraded"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := healthWorld{newWorld(t, Options{}), t}
			w.node("n1", reporting(1500))
			w.register(checkedJob(1, bridge))
			w.converge()
			w.allHealthy()
			w.wait(time.Minute)
			w.node("n1", c.node)
			w.converge()
			w.expect("after the failure", c.problems...)
			if got := len(w.snap().Endpoints("default", "web")); got != c.endpoints {
				t.Errorf("the service has %d endpoints, want %d", got, c.endpoints)
			}
			w.register(job("other", bridge))
			w.converge()
			if placed := w.snap().Job("default", "other").Blocked == nil; placed != c.placed {
				t.Errorf("another job is placed: %t, want %t", placed, c.placed)
			}
			w.node("n1", reporting(1500))
			w.converge()
			if got := len(w.snap().Endpoints("default", "web")); got != 1 {
				t.Errorf("after the recovery the service has %d endpoints, want 1", got)
			}
			if b := w.snap().Job("default", "other").Blocked; b != nil {
				t.Errorf("after the recovery the other job is blocked: %+v", b)
			}
		})
	}
}

func TestHealthReportsAMissingDriverThatIsNeeded(t *testing.T) {
	const problem = "driver: n1 unhealthy driver: fake"
	w := healthWorld{newWorld(t, Options{}), t}
	w.node("n1", func(n *state.Node) { n.Drivers["fake"] = state.DriverInfo{} })
	w.expect("no driver works", problem)

	w = newHealthWorld(t, 1)
	w.allHealthy()
	w.node("n1", func(n *state.Node) {
		n.Drivers = map[string]state.DriverInfo{"fake": {}, "exec": {Detected: true, Healthy: true}}
	})
	w.expect("an allocation uses the driver", problem)
}
