// Package autoscale decides how many allocations a task group needs for its load.
//
// The leader measures each group that has a scaling policy every few seconds, and passes the Sample to the group's
// History. The history converts it into a need: the total work divided by what one allocation should do, for the target
// that needs the most allocations. Working with totals keeps the need independent of how many allocations exist, so
// deployments and slow starts do not inflate it.
//
// Decide compares the need with the count. A group grows when the need has exceeded the count by 10% for 6 seconds, and
// shrinks when it has been 20% below the count for the policy's cooldown. Whatever was not measured counts as idle for
// growing and prevents shrinking. Bounds, a user's override, the quota, deployments, drains and the availability of the
// remaining allocations limit the result.
//
// A group whose minimum is 0 also sleeps: DecideIdle scales it to zero when no ingress has had traffic for it during
// the policy's idle time, and Wake scales it to 1 when an ingress holds a request.
//
// Vertical scaling adjusts a Resource of a task instead. GrowWithin raises it, as far as the scheduler can place it,
// when the highest usage of any allocation has been at 90% for 6 seconds or the task was killed for lack of memory.
// Shrink lowers it, at most once a day, to what Usage advises from a complete history.
//
// The package uses no clock, randomness, goroutines or I/O. A History must not be used concurrently.
package autoscale
