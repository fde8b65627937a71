package edge

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/state"
)

// TestHeldRequests checks that an agent learns of a request that arrived before it started, and can refuse or serve it.
func TestHeldRequests(t *testing.T) {
	t.Parallel()
	n := newNode(t, 117)
	awake := ingressTable(t)
	awake.Services[0].OnDemand = true
	asleep := *awake
	asleep.Services = slices.Clone(awake.Services)
	asleep.Services[0].Endpoints = nil
	web := awake.Services[0].Key()

	p, stop := n.startAgent(awake)
	n.waitFor("the ingress serves a page", n.get("http"))
	result := make(chan error, 1)
	sendHeld := func() {
		go func() { result <- n.get("http")() }()
	}
	waiting := func(want ...state.ServiceKey) func() error {
		return func() error {
			if got, _ := p.Waiting(); !slices.Equal(got, want) {
				return fmt.Errorf("waiting for %v", got)
			}
			return nil
		}
	}
	sleep := func() {
		p.Tell(View{Table: &asleep})
		if _, err := p.Traffic(t.Context()); err != nil { // returns once the edge has the table
			t.Fatal(err)
		}
	}
	n.awaitEdge(0)
	sleep()
	stop()
	sendHeld()
	p, stop = n.startAgent(&asleep)
	defer stop()
	n.waitFor("the new agent learns of the request", waiting(web))
	p.Tell(View{Table: awake})
	if err := <-result; err != nil {
		t.Error(err)
	}
	n.waitFor("no request is held", waiting())

	sleep()
	sendHeld()
	n.waitFor("the agent learns of the request", waiting(web))
	p.Refuse([]proxy.Refusal{{Service: web, Reason: "it cannot be scheduled"}})
	if err := <-result; err == nil || !strings.Contains(err.Error(), "not available: it cannot be scheduled") {
		t.Errorf("got %v", err)
	}
}
