package state

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// trafficRank orders the instances of a service. Those with the highest rank receive its traffic.
type trafficRank uint8

const (
	rankUnusable trafficRank = iota // it never receives traffic
	rankSlow                        // it accepts connections, but a check times out
	rankDamped                      // its checks pass, but flap damping keeps one critical
	rankReady
)

// trafficRankOf returns the rank of an instance from its Why and the checks of its group.
func (s *Snapshot) trafficRankOf(o *Offer, checks []GroupCheck) trafficRank {
	switch {
	case o.Why == "":
		return rankReady
	case o.cause != cause.CheckFailing, s.Level() < feature.LastEndpoints:
		return rankUnusable
	}

	rank := rankReady
	for i := range checks {
		if c := &checks[i]; c.belongsTo(o.Service) {
			rank = min(rank, c.trafficRankIn(o.Alloc))
		}
	}
	return rank
}

// trafficRankIn returns the highest rank that the check allows an allocation. Nodes report neither code for a probe.
func (c *GroupCheck) trafficRankIn(a *Alloc) trafficRank {
	if status, _ := c.statusIn(a); status == CheckPassing || status == CheckWarning {
		return rankReady
	}

	var reported *CheckState
	if t := a.TaskStates.withoutTimes(c.Home); t != nil {
		reported = c.StateIn(t.Checks)
	}
	switch {
	case reported == nil:
	case reported.Cause == cause.CheckDamped:
		return rankDamped
	case reported.Cause == cause.CheckTimedOut:
		return rankSlow
	}
	return rankUnusable
}

// trafficClass identifies the instances of a service that receive the same requests, and so can replace each other.
type trafficClass struct {
	listen       int
	routes, tags string // tags as written, because each allocation may interpolate them differently
	canary       bool
}

func (o *Offer) trafficClass() trafficClass {
	tags := o.Service.Tags
	if o.Canary && len(o.Service.CanaryTags) > 0 {
		tags = o.Service.CanaryTags
	}
	return trafficClass{
		listen: o.Listen(), routes: strings.Join(o.Service.Ingress.routeIDs(), "\n"), tags: strings.Join(tags, "\n"),
		canary: o.Canary,
	}
}

// keepLastEndpoints makes slow and damped instances endpoints, unless a better one can take their requests. A canary
// does not take the requests of other instances, because it is not promoted yet.
func keepLastEndpoints(offers []Offer) {
	if !slices.ContainsFunc(offers, func(o Offer) bool { return o.rank == rankSlow || o.rank == rankDamped }) {
		return
	}

	classes, best := make([]trafficClass, len(offers)), map[trafficClass]trafficRank{}
	for i := range offers {
		classes[i] = offers[i].trafficClass()
		best[classes[i]] = max(best[classes[i]], offers[i].rank)
	}

	for i, class := range classes {
		promoted := class
		promoted.canary = false
		if o := &offers[i]; o.rank != rankUnusable && o.rank >= max(best[class], best[promoted]) {
			o.Why, o.cause = "", ""
		}
	}
}
