package sched

import (
	"iter"
	"slices"
)

// wait is a step that a pass cannot take yet. Waits are not stored: each pass derives them again.
type wait struct {
	request         // the allocation that is not placed; zero if a whole group waits
	reason   string // such as "waits for job db to be healthy"; "" if the user needs none, or an earlier wait has it
	progress string // such as "0 of 1"; may be ""
	blocked  bool   // it can last until a user acts, so it is recorded in state.Job.Blocked
	failure  string // why a group's wait will never end, which fails the deployment; may be ""
}

// String returns the reason with the progress.
func (w wait) String() string {
	if w.progress == "" {
		return w.reason
	}
	return w.reason + ": " + w.progress
}

// waitKind says what a group may not do (waitTo), or what a request lacks (waitFor). Explanations use this order.
type waitKind int

const (
	waitToStart   waitKind = iota // the group gets no allocations
	waitToRestore                 // like waitToStart, but the cluster ends it
	waitToUpdate                  // slots without the desired version keep the one they have, and are healed with it
	waitToRun                     // the desired version runs nowhere: not as a canary, nor to heal a slot that had it
	waitToAdvance                 // the deployment takes no further slot
	waitToFinish                  // the group is unchanged, and only the deployment's result waits
	waitToConvert                 // only the slots whose directories are being converted wait

	waitForCapacity     // no node is feasible
	waitForRename       // it conflicts with a renamed allocation; becomes waitForCapacity after preemption
	waitForStop         // an allocation that is stopping has the resources or the data that it needs
	waitForStopFirst    // like waitForStop, for an allocation that this plan stops
	waitForTurn         // the old allocation keeps running until the budget or a gate lets it stop
	waitForResize       // like waitForTurn, for a resize in place
	waitForPreparation  // a node is fetching its images and secrets; the request may have a second wait
	waitForAlloc        // another allocation must stop, lose its lease or become healthy first
	waitForDisplacement // allocations of a renamed group must make room for it
	waitForDeployment   // it belongs to a new group that is limited to its canaries or first allocations
	waitForSuccessor    // an allocation that is no longer wanted stays until others take its traffic

	numWaitKinds
)

// waitTrait is a consequence of a wait.
type waitTrait int

const (
	ofGroup         waitTrait = 1 << iota // the whole group waits, and its progress deadline does not run
	ofRequest                             // one allocation waits, so the job has not converged
	retryAlways                           // other jobs can end or undo it, so every pass evaluates the job
	retryOnCapacity                       // the job is evaluated when a node that fits the request gains capacity
	retryOnReport                         // the job is evaluated at every report about its allocations
	blocks                                // every such wait is blocked
	imminent                              // its resources are set aside, so it counts as starting
	placedLater                           // explanations give its reason, and a dry run counts it as placed later
	stopsLater                            // explanations give its reason, and a dry run counts it as stopped later
)

// waitTraits lists the consequences of each kind of wait.
var waitTraits = [numWaitKinds]waitTrait{
	waitToStart:   ofGroup | blocks,
	waitToRestore: ofGroup,
	waitToUpdate:  ofGroup,
	waitToRun:     ofGroup,
	waitToAdvance: ofGroup,
	waitToFinish:  ofGroup,
	waitToConvert: ofGroup,

	waitForCapacity:     ofRequest | retryOnCapacity | blocks,
	waitForRename:       ofRequest,
	waitForStop:         ofRequest | retryAlways | retryOnCapacity | imminent,
	waitForStopFirst:    ofRequest | imminent,
	waitForTurn:         ofRequest | retryOnReport,
	waitForResize:       ofRequest | retryOnReport,
	waitForPreparation:  ofRequest | retryAlways,
	waitForAlloc:        ofRequest | retryOnReport | placedLater,
	waitForDisplacement: ofRequest | retryAlways | retryOnReport | placedLater,
	waitForDeployment:   ofRequest | retryOnReport | placedLater,
	waitForSuccessor:    ofRequest | retryOnReport | stopsLater,
}

// waitSet holds the waits of one group, by kind.
type waitSet [numWaitKinds][]wait

// add records a wait.
func (s *waitSet) add(kind waitKind, w wait) {
	w.blocked = w.blocked || waitTraits[kind]&blocks != 0
	s[kind] = append(s[kind], w)
}

// delay records requests that wait for the same reason, which may be "".
func (s *waitSet) delay(kind waitKind, reason string, reqs ...request) {
	for _, r := range reqs {
		s.add(kind, wait{request: r, reason: reason})
		reason = ""
	}
}

// take removes the waits of a kind, and returns their requests.
func (s *waitSet) take(kind waitKind) []request {
	reqs := s.requests(kind)
	s[kind] = nil
	return reqs
}

// requests returns the requests of one kind of wait.
func (s *waitSet) requests(kind waitKind) []request {
	reqs := make([]request, len(s[kind]))
	for i := range reqs {
		reqs[i] = s[kind][i].request
	}
	return reqs
}

// has reports whether there is a wait of a kind.
func (s *waitSet) has(kind waitKind) bool { return len(s[kind]) > 0 }

// count returns the number of waits that have any of the traits.
func (s *waitSet) count(traits waitTrait) (n int) {
	for kind := range s {
		if waitTraits[kind]&traits != 0 {
			n += len(s[kind])
		}
	}
	return n
}

// with yields the waits that have any of the traits.
func (s *waitSet) with(traits waitTrait) iter.Seq[*wait] {
	return func(yield func(*wait) bool) {
		for kind := range s {
			for i := 0; i < len(s[kind]) && waitTraits[kind]&traits != 0; i++ {
				if !yield(&s[kind][i]) {
					return
				}
			}
		}
	}
}

// blocked returns the waits that can last until a user acts.
func (s *waitSet) blocked() []*wait {
	return slices.DeleteFunc(slices.Collect(s.with(ofGroup|ofRequest)), func(w *wait) bool { return !w.blocked })
}

// failure returns why a wait of the group will never end, or "".
func (s *waitSet) failure() (reason string) {
	for w := range s.with(ofGroup) {
		if w.failure != "" {
			reason = w.failure
		}
	}
	return reason
}

// maxRequestReasons limits the number of waiting slots that an explanation covers.
const maxRequestReasons = 3

// requestReasons returns why allocations are placed or stopped later.
func (s *waitSet) requestReasons() (reasons []string) {
	for w := range s.with(placedLater | stopsLater) {
		if w.reason != "" && len(reasons) < maxRequestReasons {
			reasons = append(reasons, w.String())
		}
	}
	return reasons
}

// delayRequests removes the group's requests for which mustWait is true, and records that they wait for the same
// reason.
func (g *groupDiff) delayRequests(kind waitKind, reason string, mustWait func(request) bool) {
	var delayed []request
	g.requests = slices.DeleteFunc(g.requests, func(r request) bool {
		if !mustWait(r) {
			return false
		}
		delayed = append(delayed, r)
		return true
	})
	g.waits.delay(kind, reason, delayed...)
}

// unplaced returns the requests that fit on no node.
func (g *groupDiff) unplaced() []wait { return g.waits[waitForCapacity] }
