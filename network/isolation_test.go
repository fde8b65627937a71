package network

import (
	"errors"
	"net/netip"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

func TestIsolatedNamespace(t *testing.T) {
	const direct, published, upstream = "10.64.2.5:80", "172.31.0.1:20000", "127.0.0.1:9000"
	nodes := lan(t, 1500, 1500)
	db := Pod{AllocID: "db", Namespace: "bank", Slot: 5, Ports: []state.AllocPort{{HostPort: 20000, To: 80}}}
	nodes[0].serve(t, db)
	for _, m := range nodes {
		for slot, name := range map[int]string{6: "bank", 7: "shop"} {
			p := Pod{AllocID: name, Namespace: name, Slot: slot,
				Upstreams: []Upstream{{9000, state.ServiceKey{Name: "db"}}}}
			m.in(t, func() error { return m.AddPod(t.Context(), p) })
		}
	}

	open := *nodes[0].table
	open.Services = []state.NetService{
		{Name: "db", Number: 1, Endpoints: []state.Endpoint{{Node: 1, Slot: 5, Listen: 80, Port: 80}}},
		{Name: "shop", Number: 2, Others: []state.NetPod{{Node: 1, Slot: 7}, {Node: 2, Slot: 7}}},
	}
	isolated := open
	isolated.Isolation = &state.NetIsolation{Pods: map[string][]state.IsolatedPod{"bank": {
		{NetPod: state.NetPod{Node: 1, Slot: 5}, Ports: map[netip.AddrPort]int{netip.MustParseAddrPort(published): 80}},
		{NetPod: state.NetPod{Node: 2, Slot: 6}},
	}}}
	isolated.Isolation.Pods["shop"] = []state.IsolatedPod{{NetPod: state.NetPod{Node: 2, Slot: 7}}}

	expect := func(from string, want error, addrs ...string) {
		for _, to := range addrs {
			inNetns(t, from, func() error {
				if _, err := fetch(to); !errors.Is(err, want) {
					t.Errorf("from %s to %s: got %v, want %v", from, to, err, want)
				}
				return nil
			})
		}
	}
	expectPods := func(namespace string, want error) {
		for _, m := range nodes {
			expect(m.Netns(namespace), want, direct, web, published, upstream)
		}
	}

	setTableOnAll(t, nodes, &isolated)
	expectPods("bank", nil)
	expectPods("shop", unix.ECONNREFUSED)
	expect(nodes[1].ns, nil, direct, web, published)
	expect("/proc/self/ns/net", nil, published)

	nodes[0].shell(t, "(echo flush ruleset; nft list ruleset) | nft -c -f -")

	setTableOnAll(t, nodes, &open)
	expectPods("shop", nil)

	setTableOnAll(t, nodes, &isolated)
	db.Callers = &state.Callers{Services: []state.ServiceKey{{Name: "shop"}}}
	nodes[0].in(t, func() error { return nodes[0].AddPod(t.Context(), db) })
	expectPods("shop", nil)
	expect(nodes[1].Netns("bank"), unix.ECONNREFUSED, direct)
}

// isolatedCluster returns the local pods and the table of one of 50 nodes that share the pods of some jobs.
func isolatedCluster(jobs, pods int, asProjects bool) (local []Pod, table *state.NetTable) {
	table = testTable()
	table.Isolation = &state.NetIsolation{Pods: map[string][]state.IsolatedPod{}}
	for i := range jobs * pods {
		at := state.NetPod{Node: i%50 + 1, Slot: i/50 + 1}
		job, group := state.JobKey{Namespace: "bank", ID: strconv.Itoa(i / pods)}, strconv.Itoa(i%pods)
		table.Isolation.Pods["bank"] = append(table.Isolation.Pods["bank"], state.IsolatedPod{NetPod: at, Job: job})
		if asProjects {
			table.Isolation.Groups = append(table.Isolation.Groups, state.NetGroup{
				Job: job, Group: group, Networks: []string{job.ID}, Pods: []state.NetPod{at}, Closed: true,
			})
		}
		if at.Node == 1 {
			local = append(local, Pod{Slot: at.Slot, Namespace: "bank", JobID: job.ID, Group: group})
		}
	}
	return local, table
}

// isolationElements computes the set elements that isolate the pods of node 1, and returns their number.
func isolationElements(local []Pod, table *state.NetTable) (n int) {
	cfg := Config{Range: netip.MustParsePrefix(state.DefaultPodRange), Number: 1}
	d := desiredState{sets: map[string][]setKey{}}
	projects := newProjectNetworks(cfg, table.Isolation, local)
	d.isolate(cfg, table, projects.local, nil)
	d.closeProjects(projects)
	d.addVisitors(projects, table.Isolation)
	d.limitOutgoing(projects, table)
	sortSets(d.sets)

	for _, set := range d.sets {
		n += len(set)
	}
	return n
}

func TestIsolatedPodsTakeNoElementPerPair(t *testing.T) {
	if got := isolationElements(isolatedCluster(20, 100, false)); got > 2*2000 {
		t.Errorf("2000 pods take %d elements", got)
	}
}

func BenchmarkIsolationElements(b *testing.B) {
	for name, pods := range map[string]int{"200 projects": 10, "20000 isolated pods": 100} {
		b.Run(name, func(b *testing.B) {
			local, table := isolatedCluster(200, pods, pods == 10)
			n := 0
			for b.Loop() {
				n = isolationElements(local, table)
			}
			b.ReportMetric(float64(n), "elements")
		})
	}
}
