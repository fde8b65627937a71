package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/health"
	"github.com/drover-io/drover/network/sites"
	"github.com/drover-io/drover/state"
)

// threeSites has the public server a1 in aws, h1 in home, and o1 and o2 in office. All have the same private address.
type threeSites struct {
	*world
	cluster state.ClusterHealth
}

func newThreeSites(t *testing.T) *threeSites {
	w := &threeSites{newWorld(t, Options{}), state.ClusterHealth{Leader: "a1", Voters: 1, Servers: []state.ServerHealth{
		{ID: "a1", Name: "a1", Alive: true, Voter: true, Leader: true, Site: "aws", PublicAddress: "203.0.113.1"},
	}}}
	for _, name := range []string{"a1", "h1", "o1", "o2"} {
		w.join(name)
	}
	w.relay("a1")
	return w
}

func (w *threeSites) join(name string, change ...func(*state.Node)) {
	w.node(name, slices.Insert(change, 0, withPodNetwork(true), func(n *state.Node) {
		n.Site = map[byte]string{'a': "aws", 'h': "home", 'o': "office"}[name[0]]
		n.Datacenter = n.Site
		if n.Site == "aws" {
			n.PublicAddress = "203.0.113." + name[1:]
		}
	})...)
}

func (w *threeSites) relay(id string) {
	w.must(state.SetRelays{Term: w.term, Time: w.now, Relays: []state.Relay{{A: "home", B: "office", NodeID: id}}})
}

// loses makes a node report a failing path to a peer, or to all nodes if peer is empty.
func (w *threeSites) loses(name, peer string) {
	c := state.Condition{Code: state.ConditionPodPathFailing, Subject: peer}
	if peer == "" {
		c.Code = state.ConditionPodNetworkIsolated
	}
	w.join(name, func(n *state.Node) { n.Conditions = []state.Condition{c} })
}

func (w *threeSites) overview() *state.Overview {
	return Overview(w.snap(), w.cluster, allNamespaces, w.now)
}

func TestFaultBetweenSitesIsOneProblem(t *testing.T) {
	const working = "direct direct relayed"
	for name, tt := range map[string]struct {
		fault func(*threeSites)
		paths string // aws to home, aws to office, home to office
		want  []string
	}{
		"healthy": {func(*threeSites) {}, working, nil},
		"blocked UDP at a single node": {func(w *threeSites) { w.loses("h1", "") }, "failing direct failing",
			[]string{"lost between sites aws and home; home and office", "4791/udp to a1 at 203.0.113.1"}},
		"blocked UDP at a site": {func(w *threeSites) { w.loses("o1", "a1"); w.loses("h1", "o2") },
			"direct failing failing", []string{"lost between sites aws and office; home and office", "o1 to a1"}},
		"isolated within its site": {func(w *threeSites) { w.loses("o1", ""); w.loses("a1", "o1") }, working,
			[]string{"o1 node is cut off from the pod network"}},
		"path within a site": {func(w *threeSites) { w.loses("o1", "o2") }, working,
			[]string{"path to o2", "o1 and o2 are both in site office", "another --site"}},
		"two networks with one name": {func(w *threeSites) {
			same := func(n *state.Node) { n.HostIP, n.HTTPAddr = "192.168.1.50", "192.168.1.50:4646" }
			w.join("h1", same)
			w.join("o1", same)
			w.join("o2", same, func(n *state.Node) {
				n.Conditions = []state.Condition{{Code: state.ConditionPodPathFailing, Subject: "o1"}}
			})
		}, working, []string{"office site has two nodes with the address 192.168.1.50", "another --site"}},
		"one dead node": {func(w *threeSites) { w.status("o1", state.NodeStatusDown) }, working,
			[]string{"o1 node is down"}},
		"cut off": {func(w *threeSites) { w.status("h1", state.NodeStatusDown); w.loses("a1", "h1") },
			"failing direct failing", []string{"home site is unreachable", "drover join"}},
		"no relay": {func(w *threeSites) { w.join("a2"); w.relay(""); w.loses("h1", "o1") }, "direct direct none",
			[]string{"between sites home and office", "drover node relay --enable a2"}},
		"dead relay": {func(w *threeSites) { w.join("a2"); w.relay("a2"); w.status("a2", state.NodeStatusDown) },
			"direct direct failing", []string{"a2 node is down"}},
		"no WireGuard": {func(w *threeSites) { w.join("o3", func(n *state.Node) { n.NetKey = "" }) },
			"direct failing failing", []string{"blocked between sites aws and office", "On o3", "no WireGuard key"}},
		"encryption off": {func(w *threeSites) { w.must(state.SetNetworkDefault{Encryption: "off"}) },
			working, nil},
		"private server": {func(w *threeSites) { w.cluster.Servers[0].PublicAddress = "" }, working,
			[]string{"a1 server has no public address", "--public-address"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newThreeSites(t)
			tt.fault(w)

			var paths []string
			for _, p := range sites.StatusOf(w.snap(), &w.cluster, nil).Paths {
				paths = append(paths, string(p.Status))
			}
			if got := strings.Join(paths, " "); got != tt.paths {
				t.Errorf("got the paths %q, want %q", got, tt.paths)
			}

			o := w.overview()
			causes := slices.DeleteFunc(o.Problems, func(p state.Problem) bool { return p.Cause != "" })
			if len(causes) != min(1, len(tt.want)) || (len(o.Warnings) > 0) != (name == "encryption off") {
				t.Fatalf("got the causes %+v and the warnings %+v", causes, o.Warnings)
			}
			for _, want := range tt.want {
				p := causes[0]
				if got := fmt.Sprintln(p.Subject.Name, p.What, p.Why, p.Suggestions); !strings.Contains(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
			}
		})
	}
}

func TestUnreachableSiteExplainsItsNodesAndJobs(t *testing.T) {
	w := newThreeSites(t)
	w.register(checkedJob(1, func(j *state.Job) { j.Datacenters = []string{"office"} }))
	w.converge()
	w.status("o1", state.NodeStatusDisconnected)
	w.status("o2", state.NodeStatusDisconnected)
	w.cluster.Held = []string{"2 of 4 nodes are unreachable"}
	wantCauses(t, w.overview(), "site office", "  held Cluster", "  node o1", "  node o2")

	w.status("o1", state.NodeStatusDown)
	w.status("o2", state.NodeStatusDown)
	w.cluster.Held = nil
	w.converge()
	w.now += int64(time.Minute)
	wantCauses(t, w.overview(),
		"site office", "  node o1", "  node o2", "  unplaced web", "  failing web", "  service web")
}

func TestSitesCountDedicatedServers(t *testing.T) {
	w := newThreeSites(t)
	w.status("o2", state.NodeStatusDown)
	w.cluster.Voters = 3
	w.cluster.Servers = append(w.cluster.Servers, state.ServerHealth{ID: "forgotten", Voter: true},
		state.ServerHealth{ID: "a2", Alive: true, Voter: true, Site: "aws", PublicAddress: "203.0.113.2"})

	got := sites.StatusOf(w.snap(), &w.cluster, map[string]time.Duration{"o1": 20, "o2": 90}).Sites
	want := []state.Site{
		{Name: "aws", Status: state.SiteReady, Nodes: 2, Ready: 2, Public: 2, Voters: 2, HoldsQuorum: true},
		{Name: "home", Status: state.SiteReady, Nodes: 1, Ready: 1},
		{Name: "office", Status: state.SiteDegraded, Nodes: 2, Ready: 1, RoundTrip: 20},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}

	topology := health.Topology(w.snap(), w.now)
	if sites := topology.Nodes.Site; len(sites) != 4 || topology.Words[sites[1]] != "home" {
		t.Errorf("got the sites %v of %q", sites, topology.Words)
	}
}

func TestRestoreTellsOutboundOnlySitesToJoinAgain(t *testing.T) {
	for name, want := range map[string]bool{"": false, "home": true} {
		w := restoreWorld{newWorld(t, Options{})}
		w.node("a", func(n *state.Node) { n.Site, n.NamedVolumes = name, []string{"data"} })
		w.restoreCluster(false)

		got := fmt.Sprint(newVolumePlanner(w.snap(), w.now).Inspect(allNamespaces).Problems)
		if strings.Contains(got, "`drover join` again") != want {
			t.Errorf("site %q: %s", name, got)
		}
	}
}

func TestWorkerThatNeverRegistersIsReported(t *testing.T) {
	w := restoreWorld{newWorld(t, Options{})}
	w.restoreCluster(true) // for a secure cluster
	w.must(state.Invite{Invitation: state.Invitation{ID: "i", SecretHash: "h", Uses: -1, TTL: time.Hour}, Time: w.now})
	w.must(state.Enrol{
		Invitation: "i", SecretHash: "h", NodeID: "a", Name: "pi", Key: "k", Role: state.RoleWorker, Time: w.now,
	})

	for age, want := range map[time.Duration]bool{time.Minute: false, time.Hour: true, 48 * time.Hour: false} {
		got := fmt.Sprint(Overview(w.snap(), state.ClusterHealth{}, allNamespaces, w.now+int64(age)).Warnings)
		if strings.Contains(got, "not registered: pi") != want || strings.Contains(got, "node remove a") != want {
			t.Errorf("after %s: %s", age, got)
		}
	}
}
