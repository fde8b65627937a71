package sched

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

// bridgeJob returns a job with two replicas that provide the service "web" without a port block.
func bridgeJob(name string, in *state.Ingress, allowFrom ...string) *state.Job {
	return job(name, func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Count = 2
		g.Networks = []state.Network{{Mode: state.NetworkBridge, AllowFrom: allowFrom}}
		g.Services = []state.Service{{Name: "web", Provider: "nomad", PortLabel: "8080", Ingress: in}}
	})
}

func TestHealthOfSharedService(t *testing.T) {
	for _, c := range []struct {
		allowFrom, want []string
	}{
		{},
		{allowFrom: []string{"none"}, want: []string{"a route is not being served"}},
	} {
		w := newWorld(t, Options{})
		w.node("n1", withPodNetwork(true))
		w.register(bridgeJob("public", &state.Ingress{Hosts: []string{"example.com"}}))
		w.register(bridgeJob("private", nil, c.allowFrom...))
		w.converge()
		w.syncNodes()

		var got []string
		o := Overview(w.snap(), state.ClusterHealth{Leader: "n1"}, func(string) bool { return true }, w.now)
		for _, p := range slices.Concat(o.Problems, o.Warnings) {
			got = append(got, p.What)
		}
		slices.Sort(got)
		if !slices.Equal(got, c.want) {
			t.Errorf("allow_from %q: got %q, want %q", c.allowFrom, got, c.want)
		}
	}
}
