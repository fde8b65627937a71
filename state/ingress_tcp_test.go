package state

import (
	"slices"
	"testing"
)

// TestNodePorts checks that an ingress TCP port is routed to its service, and that it conflicts with other jobs'
// ingress and static ports.
func TestNodePorts(t *testing.T) {
	h := newTestStore(t).raise()
	opens := func(id string, port int) *Job {
		j := bridged(testJob(id, 600))
		group(j).Services = []Service{{Name: id, Provider: "nomad", PortLabel: "http", Ingress: &Ingress{Port: port}}}
		return j
	}
	h.must(RegisterNode{Node: podNode("n1")})
	h.place(h.job(opens("db", 5432)), 0, "n1", 20000)
	v, ok := h.snap().NetService(h.snap().ServiceName("default", "db"), nil)
	if want := []NetPort{{Port: 5432, Listen: 80}}; !ok || !slices.Equal(v.TCP, want) {
		t.Errorf("ports %v are routed to the service, want %v", v.TCP, want)
	}
	own := testJob("own", 600)
	group(own).Networks = []Network{{Mode: NetworkHost, ReservedPorts: []Port{{Label: "x", Value: 6000}}}}
	h.job(own)
	h.mustFail(RegisterJob{Job: opens("other", 5432)}, ErrConflict)
	h.mustFail(RegisterJob{Job: opens("other", 6000)}, ErrConflict)
	h.job(opens("other", 6001))
	group(own).Networks[0].ReservedPorts[0].Value = 5432
	h.mustFail(RegisterJob{Job: own}, ErrConflict)
}
