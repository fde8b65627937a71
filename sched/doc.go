// Package sched makes all scheduling decisions. Each decider is a pure function of a snapshot and a time. It returns
// the commands that move the cluster one step towards the desired state, and the time at which to run it again. The
// package uses no clock, randomness, goroutines, I/O or logging. All functions may be called from any goroutine.
//
//	LaunchesExcept  starts the runs of periodic jobs that are due
//	Conversions     turns directories into pool volumes
//	AbortDrains     cancels the drains that have stopped a service for a volume that cannot leave
//	Volumes         places the replicas of pool volumes, and moves them or fails them over
//	RenewPods       starts deployments for pods whose variables have changed
//	Reconcile       compares jobs with their allocations, and stops and places allocations
//	RenewVariables  delivers changed variables to allocations, a few at a time
//	EndDrains       completes the drains of empty nodes
//	Garbage         removes rows that are no longer needed
//
// The leader runs nodes.DecideLoss and then the deciders in this order, each on the snapshot that results from the
// previous one's commands. Explain, ExplainAlloc, ExplainNode, DryRun, Warnings, PlanRebalance and Inspector are
// read-only.
//
// [Reconcile] lists its parts. Below internal, constraint evaluates constraints and affinities, variables
// and garbage are deciders, and histories tests sequences of events. The deciders of volumes are in
// volumes/pool/poolplan.
//
// The other parts are in these files:
//
//	rows        state/job*.go, state/alloc*.go, state/deployment*.go, state/plan_*.go
//	wire types  api/jobs.go, api/allocations.go, api/deployments.go
//	handlers    apiserver/jobs.go, apiserver/allocations.go, apiserver/deployments.go
//	commands    cmd/drover/internal/job, cmd/drover/internal/alloc
//	wiring      agent/server/schedule.go
//
// When a job is stored, the leader runs a pass. Reconcile compares the job with its allocations, filters and scores the
// nodes for each missing one, and returns a state.ApplyPlan. Every server verifies the plan while applying it, and
// drops the placements that have become invalid. The nodes' reports then cause further passes, until no command is
// left.
//
// # Adding a filter
//
//  1. Compile what it needs from the job into groupSpec (filter_spec.go). Implement filter, and a reason with a remedy.
//  2. In filter.go, add its name and list it in nodeFilters, or in classFilters if classKey (fleet.go) covers all that
//     it reads of a node. Placement, explanations and suggestions all use these lists.
//  3. If it reads more than the rows of the job and the node, retry blocked jobs when that input changes: see
//     gainedCapacity (fleet.go) and Cursor.advance.
//  4. If a stale plan must not break the rule, check it in state/plan_verifier.go too, from a new feature level on.
//
// # Adding a score
//
//  1. Implement scorer and list it in scorers (score.go). Cache what it derives from a node in fleetNode.
//  2. List it in docs/internals/scheduling.md. In rebalance.go, name it in improvement, or exclude it in balances.
//
// # Adding a controller
//
//  1. Write a decider below internal, and export it in deciders.go. It must return no command once the state has
//     converged, and none above the cluster's feature level. Voluntary stops belong in Reconcile, behind mayStop.
//  2. List it in steps (agent/server/schedule.go) and above. A controller that does I/O or has its own interval gets a
//     loop in its subject's folder instead, like that in network/netleader/relays.go. Start the loop in
//     agent/server/leader.go, and pass the result of every attempt to term.observe, which raises a condition.
//
// Test each of these with a story in testdata (go test ./sched -run Stories -rewrite), and a loop in agent/agenttest.
package sched
