package network

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// expectFrom connects from a network namespace to each address.
func expectFrom(t *testing.T, from string, want error, addrs ...string) {
	t.Helper()
	for _, to := range addrs {
		var got error
		inNetns(t, from, func() error {
			_, got = fetch(to)
			return nil
		})
		if !errors.Is(got, want) {
			t.Errorf("from %s to %s: got %v, want %v", from, to, got, want)
		}
	}
}

// listenAt accepts and closes connections in a network namespace.
func listenAt(t *testing.T, path, addr string) string {
	t.Helper()
	l, err := listenIn(path, addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })

	go func(l net.Listener) { // ends when the listener is closed
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_ = c.Close()
		}
	}(l)
	return addr
}

func projectGroup(job, name string, slot int, networks ...string) state.NetGroup {
	return state.NetGroup{
		Job: state.JobKey{Namespace: "team", ID: job}, Group: name, Networks: networks, Closed: true,
		Pods: []state.NetPod{{Node: 1, Slot: slot}, {Node: 2, Slot: slot}},
	}
}

func TestProjectNetworks(t *testing.T) {
	const direct, published, ingress = "10.64.2.5:80", "172.31.0.1:20000", "172.31.0.2:5432"
	nodes := lan(t, 1500, 1500)
	nodes[0].serve(t, Pod{AllocID: "db", Namespace: "team", JobID: "shop", Group: "db", Slot: 5,
		Ports: []state.AllocPort{{HostPort: 20000, To: 80}}})
	for _, m := range nodes {
		for _, p := range []Pod{
			{AllocID: "web", Namespace: "team", JobID: "shop", Group: "web", Slot: 6},
			{AllocID: "proxy", Namespace: "team", JobID: "shop", Group: "proxy", Slot: 7},
			{AllocID: "blog", Namespace: "team", JobID: "blog", Group: "blog", Slot: 8},
			{AllocID: "guest", Namespace: "ops", JobID: "dump", Group: "dump", Slot: 9},
			{AllocID: "stranger", Namespace: "other", JobID: "shop", Group: "web", Slot: 10},
		} {
			m.in(t, func() error { return m.AddPod(t.Context(), p) })
		}
	}
	expect := func(pod string, want error, addrs ...string) {
		t.Helper()
		for _, m := range nodes {
			expectFrom(t, m.Netns(pod), want, addrs...)
		}
	}

	db := projectGroup("shop", "db", 5, "back")
	db.Admits, db.Guests = []state.JobKey{{Namespace: "ops", ID: "dump"}}, []state.NetPod{{Node: 2, Slot: 9}}
	table := *nodes[0].table
	table.Services = []state.NetService{{Name: "db", Number: 1, TCP: []state.NetPort{{Port: 5432, Listen: 80}},
		Endpoints: []state.Endpoint{{Node: 1, Slot: 5, Listen: 80, Port: 80}}}}
	table.Isolation = &state.NetIsolation{Groups: []state.NetGroup{
		db, projectGroup("shop", "web", 6, "back", "front"), projectGroup("shop", "proxy", 7, "front"),
	}}
	setTableOnAll(t, nodes, &table)

	for _, pod := range []string{"web", "guest"} {
		expect(pod, nil, direct, web, published)
	}
	for _, pod := range []string{"proxy", "blog", "stranger"} {
		expect(pod, unix.ECONNREFUSED, direct, web)
		expect(pod, nil, published)
		expectFrom(t, nodes[1].Netns(pod), nil, ingress)
	}
	expectFrom(t, nodes[0].Netns("db"), nil, direct, web, published)
	expectFrom(t, nodes[1].ns, nil, direct, web, published)
	expectFrom(t, "/proc/self/ns/net", nil, published, ingress)

	// Isolation closes the published port to other namespaces, and does not open the pod to its own.
	isolated := table
	isolated.Isolation = &state.NetIsolation{Groups: table.Isolation.Groups, Pods: map[string][]state.IsolatedPod{
		"team": {{NetPod: db.Pods[0], Ports: map[netip.AddrPort]int{netip.MustParseAddrPort(published): 80}}},
	}}
	setTableOnAll(t, nodes, &isolated)
	expect("guest", nil, direct, published)
	expect("blog", nil, published)
	expect("blog", unix.ECONNREFUSED, direct, web)
	expect("stranger", unix.ECONNREFUSED, direct, web, published)
}

func TestPodIsClosedBeforeTheTableListsIt(t *testing.T) {
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5, NetworksClosed: true})
	m.serve(t, Pod{AllocID: "blog", Slot: 6})

	expectFrom(t, m.Netns("blog"), unix.ECONNREFUSED, "10.64.2.5:80")
	expectFrom(t, m.Netns("db"), unix.ECONNREFUSED, "10.64.2.6:80")
}

func TestOutgoingConnections(t *testing.T) {
	const db, worker, blog = "10.64.2.5:80", "10.64.4.6:80", "10.64.4.7:80"
	nodes := lan(t, 1500, 1500)
	nodes[0].serve(t, Pod{AllocID: "db", Namespace: "team", JobID: "shop", Group: "db", Slot: 5})
	nodes[1].serve(t, Pod{AllocID: "worker", Namespace: "team", JobID: "shop", Group: "worker", Slot: 6})
	nodes[1].serve(t, Pod{AllocID: "blog", Namespace: "team", JobID: "blog", Slot: 7})
	outside := listenAt(t, "/proc/self/ns/net", "172.31.0.100:2525")
	first, second := listenAt(t, nodes[0].ns, "172.31.0.1:2525"), listenAt(t, nodes[1].ns, "172.31.0.2:2525")

	internal := projectGroup("shop", "db", 5, "back")
	internal.Internal = true
	table := *nodes[0].table
	table.Isolation = &state.NetIsolation{Groups: []state.NetGroup{internal, projectGroup("shop", "worker", 6, "back")}}
	setTableOnAll(t, nodes, &table)

	expectFrom(t, nodes[0].Netns("db"), nil, db, worker)
	expectFrom(t, nodes[0].Netns("db"), unix.ECONNREFUSED, blog, outside, first, second)
	expectFrom(t, nodes[0].ns, nil, db)
	expectFrom(t, nodes[1].Netns("worker"), nil, db, blog, outside, first, second)

	// The worker's project does not say that the network is internal.
	internal.InternalNetworks = internal.Networks
	joined := table
	joined.Isolation = &state.NetIsolation{Groups: []state.NetGroup{internal, table.Isolation.Groups[1]}}
	setTableOnAll(t, nodes, &joined)
	expectFrom(t, nodes[1].Netns("worker"), nil, db)
	expectFrom(t, nodes[1].Netns("worker"), unix.ECONNREFUSED, blog, outside, first)

	passive := table
	passive.Isolation = &state.NetIsolation{Groups: table.Isolation.Groups, NoOutbound: true}
	setTableOnAll(t, nodes, &passive)

	expectFrom(t, nodes[0].Netns("db"), unix.ECONNREFUSED, blog, outside, first)
	expectFrom(t, nodes[1].Netns("worker"), nil, db, blog, first, second)
	expectFrom(t, nodes[1].Netns("worker"), unix.ECONNREFUSED, outside)
	expectFrom(t, nodes[1].ns, nil, outside)
}
