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
// [Reconcile] lists its rules, and docs/internals/deployments.md explains its parts and how to add a reason to wait:
//
//	Cursor       selects the jobs to evaluate             reconcile_cursor.go, reconcile_requeue.go
//	jobDiff      compares a job with its allocations      reconcile_diff.go, reconcile_slots.go
//	readiness    says how well an allocation works        reconcile_readiness.go
//	versions     choose the version that a slot runs      reconcile_versions.go, reconcile_pod.go, reconcile_wake.go
//	gates        delay steps, each for one reason         gate.go, gate_*.go, wait.go
//	rollouts     track progress, promotion and failure    reconcile_rollout.go, reconcile_fail_fast.go
//	replace      replaces allocations within the budget   reconcile_replace.go, reconcile_budget.go
//	succession   keeps renamed groups until replaced      reconcile_predecessors.go, reconcile_displace.go
//	fleet        caches the free resources of all nodes   fleet.go, fleet_capacity.go
//	reservation  keeps a slot's capacity for it           reserve*.go
//	search       finds the best node for an allocation    search.go, filter*.go, score*.go
//	preemptor    evicts allocations of lower priority     preempt*.go
//	jobQuota     enforces the namespace's quota           quota.go
//	planBuilder  builds the plan within its size limits   reconcile_plan.go
//	outcome      says when to evaluate the job again      reconcile_outcome.go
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
//     loop like that in network/netleader/relays.go instead. Start the loop in agent/server/leader.go, and pass the result
//     of every attempt to term.observe, which raises a condition.
//
// Test each of these with a story in testdata (go test ./sched -run Stories -rewrite), and a loop in agent/agenttest.
package sched
