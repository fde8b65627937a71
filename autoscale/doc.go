// Package autoscale decides how many allocations a task group needs for its load, and how much CPU and memory a task
// needs. It uses no clock, randomness, goroutines or I/O. Its subpackage load measures, and has the leader's loops.
//
// Every few seconds, the leader's load.Collector requests counters from the nodes, and makes a [Sample] for each group
// that has a scaling policy. The group's [History] converts it into a need: the total work divided by what one
// allocation should do, for the target that needs the most allocations. Working with totals keeps the need independent
// of how many allocations exist, so deployments and slow starts do not inflate it. A History must not be used
// concurrently.
//
// [Decider.Decide] compares the need with the count. A group grows when the need has exceeded the count by 10% for 6
// seconds, and shrinks when it has been 20% below the count for the policy's cooldown. Whatever was not measured counts
// as idle for growing and prevents shrinking. Bounds, a user's override, the quota, deployments, drains and the
// availability of the remaining allocations limit the result. load.Scaler commits it as a state.ScaleGroup, and package
// sched places or stops the allocations.
//
// A group whose minimum is 0 also sleeps: DecideIdle scales it to zero when no ingress has had traffic for it during
// the policy's idle time, and Wake scales it to 1 when an ingress holds a request.
//
// Vertical scaling adjusts a Resource of a task instead. GrowWithin raises it, as far as the scheduler can place it,
// when the highest usage of any allocation has been at 90% for 6 seconds or the task was killed for lack of memory.
// Shrink lowers it, at most once a day, to what Usage advises from a complete history.
//
// The other parts are in these files:
//
//	rows        state/job_scaling.go, state/job_task_scaling.go, state/plan_resize.go
//	wire types  api/scaling.go, api/peer_scaling.go
//	handlers    apiserver/job_scaling.go
//	commands    cmd/drover/internal/job (scale, advice)
//	wiring      agent/server/autoscale.go, agent/server/wake.go, agent/node/load.go, agent/node/wake.go
package autoscale
