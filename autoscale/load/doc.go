// Package load measures the load of the task groups that are scaled automatically, and scales them. Scrape runs on a
// node, where it reads a metric from the Prometheus endpoint of a task. The rest runs on the leader.
//
// A Scaler runs the two loops of a term, for counts and for resources. They measure, ask package autoscale, and commit
// its decisions.
//
// Each round, a Collector requests counters from the nodes that run allocations of these groups, and from all nodes if
// a group has an ingress route. It converts the differences from the previous round into one autoscale.Sample per
// group. Nodes keep no state for this and need not know the policies. Nothing is requested while no group scales, and
// no measurement is written to the Raft log.
//
// A node that does not respond in time makes its part of a sample missing. So does a counter that has just appeared or
// was reset.
package load
