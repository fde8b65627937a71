package sched

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestOnePortOnTwoNetworks(t *testing.T) {
	w := newWorld(t, DefaultOptions())
	withPrivate := func(addr string) func(*state.Node) {
		return func(n *state.Node) { n.HostNetworks = map[string]string{"public": "192.0.2.1", "private": addr} }
	}
	w.node("same", withPrivate("192.0.2.1"))
	w.register(job("web", func(j *state.Job) {
		j.TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkHost, ReservedPorts: []state.Port{
			{Label: "a", Value: 8443, HostNetwork: "public"}, {Label: "b", Value: 8443, HostNetwork: "private"},
		}}}
	}))
	w.converge()
	if b := w.snap().Job("default", "web").Blocked; b == nil || !strings.Contains(b.Reason, "have the same address") {
		t.Errorf("got %+v", b)
	}
	w.node("two", withPrivate("10.1.0.1"))
	w.converge()
	if a := w.latest("web.web[0]"); a.NodeName != "two" || len(a.Ports) != 2 {
		t.Errorf("got %+v", a)
	}
}

func TestUnsetNodeMeta(t *testing.T) {
	w := newWorld(t, DefaultOptions())
	w.node("a", func(n *state.Node) { n.Meta = map[string]string{"rack": "r1"} })
	j := job("web", func(j *state.Job) {
		j.TaskGroups[0].Services = []state.Service{{Name: "web-${meta.zone}-${meta.rack}", Provider: "nomad"}}
	})
	if got := Warnings(w.snap(), j); len(got) != 1 || !strings.Contains(got[0], "no node has ${meta.zone}") {
		t.Errorf("got %q", got)
	}
	w.register(j)
	w.converge()
	if got := fmt.Sprint(Overview(w.snap(), state.ClusterHealth{}, func(string) bool { return true }, w.now).Problems); !strings.Contains(got, `becomes "web-${meta.zone}-r1"`) {
		t.Errorf("got %s", got)
	}
}

func TestOnePortForTwoProtocolsIsPlaced(t *testing.T) {
	w := newWorld(t, DefaultOptions())
	w.node("n1", func(n *state.Node) { n.Level, n.MTU, n.HostIP = state.MaxLevel, 1500, "192.0.2.1" })
	w.register(job("web", func(j *state.Job) {
		j.TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkBridge, ReservedPorts: []state.Port{
			{Label: "a", Value: 8443, Protocol: state.PortTCP}, {Label: "b", Value: 8443, Protocol: state.PortUDP},
		}}}
	}))

	w.converge()
	if b := w.snap().Job("default", "web").Blocked; b != nil {
		t.Errorf("the job is blocked: %s", b.Reason)
	}
}
