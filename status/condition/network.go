package condition

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
)

// networkKinds returns the kinds for paths and routes. Those without RaiseAfter are damped by their probes.
func networkKinds() []Kind {
	return []Kind{
		{
			Code: state.ConditionPodNetworkIsolated, OnNode: true, Combined: true,
			Summary: "is cut off from the pod network",
			Advice: "Traffic and new allocations go to other nodes where possible. Allow these packets in both " +
				"directions, and check the link for packet loss.",
		},
		{
			Code: state.ConditionPodPathFailing, OnNode: true, Combined: true,
			Summary: "has a failing pod network path",
			Advice: "Traffic goes to other endpoints where possible. Allow these packets in both directions, and " +
				"check the link for packet loss.",
		},
		{
			Code: state.ConditionGossipFailing, RaiseAfter: 10 * time.Second, OnNode: true, Combined: true,
			Summary: "has a failing gossip path",
			Advice:  "Allocations keep running. Allow that port for TCP and UDP in both directions.",
		},
		{
			Code: state.ConditionAddressLost, RaiseAfter: 5 * time.Second, UpdateAfter: 10 * time.Second, OnNode: true,
			Summary: "no longer has its address",
			Advice:  "Give the machine that address again, or correct the agent's configuration and restart it.",
			Causes: append(allocationsAnd(
				state.ConditionPodNetworkFailing, state.ConditionPodNetworkIsolated, state.ConditionPodPathFailing,
				state.ConditionGossipFailing, state.ConditionPeerPortBlocked, state.ConditionNotReplicating,
			), state.ProblemNode),
		},
		{
			Code: state.ConditionHostNetworkLost, RaiseAfter: 5 * time.Second, OnNode: true,
			Summary: "has no address in a host network",
			Advice:  "Ports in that network are unreachable. Restore the interface, or drain the node.",
		},
		{
			Code: state.ConditionRouteFailing, OnNode: true, Combined: true,
			Summary: "cannot connect to any endpoint of a route",
			Advice:  "Make the task listen on that port on 0.0.0.0, not only on localhost, and check the firewalls.",
		},
		{
			Code: state.ConditionTrafficLimited, OnNode: true,
			Summary: "refuses traffic that exceeds a share",
			Advice:  "Block the client, or spread the traffic over more nodes.",
		},
		{
			Code: state.ConditionGatewayFailing, RaiseAfter: 4 * time.Second, OnNode: true,
			Summary: "cannot accept traffic from other regions",
			Advice:  "They use the other gateways. Free TCP port 4649, and check the node's connection to the servers.",
		},
		{
			Code: state.ConditionFailoverFailing, RaiseAfter: 14 * time.Second, OnNode: true,
			Summary: "cannot send traffic to another region",
			Advice: "Services fail over to their next region, if they have one. Allow TCP port 4649 to that region's " +
				"gateways, and check its health.",
		},
	}
}

// ObserveAll records a round of attempts in which only the given subjects have failed, and forgets the code's other
// subjects. It reports whether the raised conditions have changed.
func ObserveAll(ctx context.Context, code state.ConditionCode, failures map[string]error) (changed bool) {
	s, inAgent := ctx.Value(contextKey{}).(*Set)
	if !inAgent || ctx.Err() != nil {
		return false
	}

	before := s.List()
	s.Retain(code, slices.Collect(maps.Keys(failures))...)
	for subject, err := range failures {
		s.Observe(code, subject, err)
	}
	return !slices.Equal(before, s.List())
}

// RouteSubject returns the subject of RouteFailing for a route or an ingress TCP port of the service with the given
// number. Readers of a node may have no access to the service's namespace, so it contains no names.
func RouteSubject(service int, r *state.Route, tcpPort int) string {
	hash := xxhash.Sum64String(fmt.Sprintln(r.Name, r.Rule, r.Port, r.Tags, tcpPort))
	return fmt.Sprintf("%d/%04x", service, uint16(hash))
}
