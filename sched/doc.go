// Package sched makes all scheduling decisions. Each decider is a pure function of a snapshot and a time. It returns
// the commands that move the cluster one step towards the desired state, and the time at which to run it again.
//
//	NodeLoss        marks nodes as disconnected or down, subject to the eviction guard
//	Launches        starts the runs of periodic jobs that are due
//	Volumes         places the replicas of pool volumes, and moves them or fails them over
//	Reconcile       compares jobs with their allocations, and stops and places allocations
//	RenewVariables  delivers changed variables to allocations, a few at a time
//	Garbage         removes rows that are no longer needed
//
// The leader runs the deciders in this order, each on the snapshot that results from the previous one's commands.
// Explain, ExplainAlloc, ExplainNode, DryRun, Warnings, PlanRebalance and Overview are read-only.
//
// Reconcile consists of these parts:
//
//	Cursor       selects the jobs to evaluate             reconcile_cursor.go, reconcile_requeue.go
//	jobDiff      compares a job with its allocations      reconcile_diff.go, reconcile_slots.go
//	rollouts     track progress, promotion and failure    reconcile_rollout.go
//	replace      replaces allocations within the budget   reconcile_replace.go, reconcile_budget.go
//	succession   keeps renamed groups until replaced      reconcile_predecessors.go, reconcile_displace.go
//	fleet        caches the free resources of all nodes   fleet.go, fleet_capacity.go
//	held         orders starts, and separates singletons  reconcile_order.go
//	search       finds the best node for an allocation    search.go, filter*.go, score*.go
//	preemptor    evicts allocations of lower priority     preempt*.go
//	jobQuota     enforces the namespace's quota           quota.go
//	planBuilder  builds the plan within its size limits   reconcile_plan.go
//
// A slot is one index of a task group. Reconcile applies these rules to each slot:
//
//   - A slot has one allocation, or two during a replacement, plus an optional canary. Allocations are stopped if the
//     job is stopped, the group is removed, the count is lowered, or they are duplicates. A removed group that has
//     successors (state.Predecessor) runs until the deployment succeeds.
//   - An allocation is outdated if its tasks have changed (state.SameWork), or if its node does not satisfy the new
//     version's constraints. If only its health checks have changed, it is updated in place within the same disruption
//     budget. Any other change leaves it alone.
//   - An allocation whose tasks need only other amounts of CPU and memory (state.Resizable) is resized in place if its
//     node and its quota have the capacity, and replaced otherwise. Only lowering a memory limit uses the budget.
//   - An outdated allocation stops once its replacement is healthy. If the two do not fit at the same time or share
//     data, the old allocation stops first, provided that the budget allows it. No voluntary stop (for a rollout, a
//     drain or a node that lost capacity) makes more slots unavailable than the group's strategy allows. An allocation
//     that receives no traffic may always be stopped.
//   - A version that has never been healthy occupies at most MaxParallel slots. Allocations that fail in the meantime
//     are replaced with the last stable version (state.StableVersion). A failed rollout does not stop rescheduling.
//   - A failed allocation is replaced according to its ReschedulePolicy, and an allocation on a down node immediately.
//     A completed batch allocation is never replaced. An allocation on a disconnected node is kept, because it may
//     still be running. A group's disconnect block overrides the rules for down and disconnected nodes.
//   - A singleton is placed only once every other allocation of its slot has stopped or is fenced (state.Excludes).
//
// To extend the scheduler, add a file and register its content:
//
//   - A filter excludes nodes. List it in classFilters or nodeFilters (filter.go). Placement, explanations and
//     suggestions all use these lists.
//   - A scorer ranks nodes. List it in scorers (score.go).
//   - A decider is listed in the steps of the leader's loop in agent/server. Its voluntary stops must go through
//     mayStop, and its restarts through restartBudget.
//
// The package uses no clock, randomness, goroutines, I/O or logging. All functions may be called from any goroutine.
package sched
