// Package status and its subpackages derive what the rows of the cluster's state mean. The API, the CLI, the scheduler
// and package health share them, and so agree with each other.
//
// The package itself derives the condition of a job, such as "serving v3; v4 failed", and the faults of its
// allocations. A condition depends only on a snapshot, not on a clock. Followers therefore agree with the leader,
// responses can be cached, and a blocking query wakes when the condition changes. Package health decides when a start
// has taken too long.
//
// The subpackages are:
//
//   - verdict: how a deployment stands or ended, and whether a job has reached a goal
//   - failfast: the faults of a new version that waiting does not fix
//   - condition: turns the results of an agent's recurring work into its conditions
//   - netview: changed services, lost endpoints and withheld names, from the network table
//   - routeurl: the URLs of ingress routes
//   - order: the keys and comparisons that the deciders share
//
// The results for jobs are never stored; their types are in state/view_job_condition.go and state/view_verdict.go. A
// node's conditions are stored with it (state/node_condition.go). The handlers are apiserver/deployments.go and
// apiserver/views.go, and the commands that print the results are in cmd/drover/internal/job.
//
// When `drover job run` waits for a deployment:
//
//  1. The CLI sends blocking queries to GET /v1/job/{id}/verdict.
//  2. The server calls verdict.Of with its snapshot, which uses OfJob and package failfast.
//  3. The CLI prints the verdict, and takes its exit code from it.
package status
