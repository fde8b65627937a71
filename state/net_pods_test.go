package state

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// podNode returns a node that supports the pod network.
func podNode(id string) *Node {
	n := testNode(id)
	n.MTU = 1500
	return n
}

// bridged puts a job's allocations in bridge mode.
func bridged(j *Job) *Job {
	group(j).Networks = []Network{{Mode: NetworkBridge, DynamicPorts: []Port{{Label: "http", To: 80}}}}
	return j
}

func TestAddressesAreReusedLate(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterNode{Node: podNode("n1")})
	h.must(RegisterNode{Node: podNode("n2")})
	j := h.job(bridged(testJob("a", 600)))
	first := h.place(j, 0, "n2", 20000)
	want := []AllocPort{{Label: "http", HostIP: "10.0.0.1", HostPort: 20000, AllocIP: "10.64.4.1", To: 80}}
	if first.Slot != 1 || len(first.Ports) != 1 || first.Ports[0] != want[0] {
		t.Errorf("the first allocation on node 2 has slot %d and ports %+v", first.Slot, first.Ports)
	}
	h.report(first, 1, ClientFailed)
	if next := h.place(j, 1, "n2", 20000); next.Slot != 2 {
		t.Errorf("the address of a just stopped allocation was reused: slot %d", next.Slot)
	}
	if free := h.snap().HeldOn("n2").FreeAddresses(); free != MaxSlot-1 {
		t.Errorf("%d addresses are free", free)
	}
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	restored := NewStore()
	if err := restored.Restore(strings.NewReader(string(saved(t, h.snap())))); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Snapshot{h.snap(), restored.Snapshot()} {
		if slot := s.nextSlot(s.allocs.byNode.get("n2")); slot != 3 {
			t.Errorf("the next allocation gets slot %d", slot)
		}
	}
}

func TestNodeWithoutFreeAddresses(t *testing.T) {
	h := newTestStore(t).raise()
	n := podNode("n1")
	n.Resources.CPU = maxAmount
	n.Resources.MemoryMB = maxAmount
	n.Resources.DiskMB = maxAmount
	h.must(RegisterNode{Node: n})
	j := testJob("a", 600)
	group(j).Networks = []Network{{Mode: NetworkBridge}}
	j = h.job(j)
	index, at := make([]int, MaxSlot+1), make([]int, MaxSlot+1)
	for i := range index {
		index[i] = i
	}
	got := h.plan(record(j, index, at), "n1")
	want := fmt.Sprintf("all %d addresses of the node are in use", MaxSlot)
	if got.Placed != MaxSlot || len(got.Dropped) != 1 || got.Dropped[0].Reason != want {
		t.Errorf("%d were placed, dropped are %+v", got.Placed, got.Dropped)
	}
}

// TestPortMappingGetsAddress checks that a container that maps a port to a different number gets its own IP address.
func TestPortMappingGetsAddress(t *testing.T) {
	http := Port{Label: "http", To: 80}
	named := map[string]any{"ports": []any{"http"}}
	for name, c := range map[string]struct {
		driver string
		port   Port
		config map[string]any
		want   bool
	}{
		"ports":            {"docker", http, named, true},
		"port_map":         {"docker", http, map[string]any{"port_map": map[string]any{"http": 80}}, true},
		"port_map's block": {"docker", http, map[string]any{"port_map": []any{map[string]any{"http": 80}}}, true},
		"Docker's bridge":  {"docker", http, map[string]any{"ports": []any{"http"}, "network_mode": "bridge"}, true},
		"not named":        {"docker", http, nil, false},
		"no container":     {"exec", http, named, false},
		"same number":      {"docker", Port{Label: "http", Value: 80, To: 80}, named, false},
		"no number":        {"docker", Port{Label: "http", To: -1}, named, false},
		"node's network":   {"docker", http, map[string]any{"ports": []any{"http"}, "network_mode": "host"}, false},
	} {
		g := &TaskGroup{
			Networks: []Network{{Mode: NetworkHost, DynamicPorts: []Port{c.port}}},
			Tasks:    []Task{{Driver: c.driver, Config: c.config}},
		}
		if g.HasAddress() != c.want || g.Shares(&g.Tasks[0]) != c.want || g.forwardsPort("http") != c.want {
			t.Errorf("%s: got %v, want %v", name, g.HasAddress(), c.want)
		}
	}
}

func TestNodeSubnets(t *testing.T) {
	h := newTestStore(t)
	h.node("old")
	h.must(RaiseLevel{Term: testTerm, Level: 2})
	if h.snap().Node("old").Number != 0 || h.snap().PodRange().IsValid() {
		t.Error("a cluster of level 2 has a pod network")
	}
	h.mustFail(RaiseLevel{Term: testTerm, Level: 3, PodRange: "10.0.0.0/24"}, ErrInvalid)
	h.must(RaiseLevel{Term: testTerm, Level: 3, PodRange: "172.16.0.0/12"})
	h.must(RaiseLevel{Term: testTerm, Level: 3, PodRange: "10.64.0.0/10"})
	if got := h.snap().PodRange().String(); got != "172.16.0.0/12" {
		t.Errorf("the range is %s", got)
	}
	for i, id := range []string{"new", "old", "newer"} {
		n := podNode(id)
		n.Number = 77 // ignored, because the cluster assigns it
		h.must(RegisterNode{Node: n})
		if got, want := h.snap().Node(id).Number, []int{2, 1, 3}[i]; got != want {
			t.Errorf("node %s has number %d, want %d", id, got, want)
		}
	}
}

func TestPodNetworkNeedsLevel3(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 2})
	h.mustFail(RegisterJob{Job: bridged(testJob("a", 1))}, ErrLevel)
	h.mustFail(RegisterNode{Node: podNode("n1")}, ErrLevel)
	h.node("n1")
	mapped := testJob("a", 1)
	group(mapped).Networks = []Network{{Mode: NetworkHost, DynamicPorts: []Port{{Label: "http", To: 80}}}}
	task(mapped).Driver, task(mapped).Config = "docker", map[string]any{"image": "web", "ports": []any{"http"}}
	if a := h.place(h.job(mapped), 0, "n1", 20000); a.Slot != 0 || a.Ports[0].AllocIP != "" {
		t.Errorf("a cluster at level 2 assigned an address: %+v", a)
	}
}

func TestHostNetworks(t *testing.T) {
	h := newTestStore(t).raise()
	n := podNode("n1")
	n.HostNetworks = map[string]string{"public": "192.0.2.1"}
	h.must(RegisterNode{Node: n})
	h.must(RegisterNode{Node: podNode("n2")})
	j := testJob("a", 2)
	group(j).Networks = []Network{{Mode: NetworkHost, ReservedPorts: []Port{{Label: "http", Value: 80,
		HostNetwork: "public"}}}}
	j = h.job(j)
	if got := h.plan(record(j, []int{0}, []int{0}), "n2"); len(got.Dropped) != 1 ||
		got.Dropped[0].Reason != `node has no address in host network "public"` {
		t.Errorf("dropped are %+v", got.Dropped)
	}
	if a := h.place(j, 0, "n1"); a.Ports[0].HostIP != "192.0.2.1" {
		t.Errorf("the port is opened on %s", a.Ports[0].HostIP)
	}
}

func TestNetworkIsValidated(t *testing.T) {
	port := []Port{{Label: "http"}}
	for want, n := range map[string]Network{
		`network.mode: invalid value "cni/x"`:              {Mode: "cni/x"},
		`network.port: ports are unreachable in mode`:      {Mode: NetworkNone, DynamicPorts: port},
		`network.hostname: "a_b" is not a valid host name`: {Mode: NetworkHost, Hostname: "a_b"},
		`network.dns.servers: "dns" is not an IP`:          {Mode: NetworkHost, DNS: &DNSConfig{Servers: []string{"dns"}}},
		`network.dns.options: "a b" must be a single word`: {Mode: NetworkHost, DNS: &DNSConfig{Options: []string{"a b"}}},
		`network.port.http.host_network: must contain only ASCII l`: {Mode: NetworkHost,
			DynamicPorts: []Port{{Label: "http", HostNetwork: "ä"}}},
	} {
		j := testJob("a", 1)
		group(j).Networks = []Network{n}
		var field *FieldError
		if err := j.Validate(); !errors.As(err, &field) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
