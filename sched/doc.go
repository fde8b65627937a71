// Package sched is the only place that decides. A decider is a pure function of a snapshot and a time: it returns the
// commands that move the cluster one step towards what is wanted, and when to look again.
//
//	NodeLoss   judges nodes by what was observed of them, behind the eviction guard
//	Launches   has periodic jobs start the runs that are due
//	Reconcile  compares jobs with their allocations, stops what must go and places what is missing
//	RenewVariables  has allocations take over changed variables, a few at a time
//	Garbage    removes rows that nobody needs any more
//
// The leader runs them in this order, each on the snapshot that the commands of those before led to. Explain,
// ExplainAlloc, ExplainNode, DryRun and Warnings answer questions and change nothing.
//
// The parts of Reconcile:
//
//	Cursor   which jobs to look at: those that changed, and those on the agenda     cursor.go, agenda.go
//	jobDiff  what separates a job's allocations from what is wanted, slot by slot   diff.go, slots.go
//	judge    how its roll-out stands: progress, promotion, success, failure         rollout.go
//	replace  the next allocations of outdated and moving ones, within the budget    replace.go, budget.go
//	fleet    all nodes with what is free on them                                    fleet.go, capacity.go
//	search   the best node for each allocation that needs one                       candidates.go
//	jobQuota what the quota of the job's namespace leaves                           quota.go
//	draft    the plan in the making                                                 plan.go
//
// The rules for a slot (group, index):
//
//   - It has one allocation that serves, and while that is replaced the one that is to follow; a canary stands beside
//     them. A stopped job, a removed group, a lower count and a duplicate stop allocations.
//   - An allocation is outdated when what its node is told to do has changed (state.SameWork), or when the node no
//     longer passes the changed job's constraints. One whose checks have changed is updated in place, within the same
//     budget. After any other change it stays.
//   - An outdated one makes way once the next one serves. Where they do not fit side by side, or share data, it
//     stops first, if the budget allows: no voluntary stop, for a roll-out, a drain or a node that shrank, leaves more
//     slots without an allocation that serves than the group's strategy says. What serves nobody may go.
//   - A version that has never served takes no more slots than MaxParallel, and what dies meanwhile returns as the last
//     version that did (state.StableVersion). Failure ends a roll-out, never the healing.
//   - A failed allocation is replaced as its ReschedulePolicy says, one on a down node at once, a complete one of a
//     batch job never. One on a disconnected node is kept: it may be running. A group's disconnect block changes both.
//
// How to add
//
//   - a filter, which keeps allocations off nodes: write it in a file of its own and list it in classFilters or
//     nodeFilters (filters.go). Placement, explanations and suggestions then know it.
//   - a score, which ranks nodes: write it in a file of its own and list it in scorers (scores.go).
//   - a decider: write it in a file of its own and list it in steps (agent/server/decide.go). What it stops by
//     choice goes through mayStop, and what it restarts through restartBudget.
//
// The package has no clock, randomness, goroutines, I/O or logging. All functions may be called from any goroutine.
package sched
