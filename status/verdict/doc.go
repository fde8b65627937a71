// Package verdict says how a deployment stands or ended, and whether a job has reached a goal.
//
// OfDeployment reads only a deployment's stored progress. Of also counts the job's allocations, so servers call it only
// for GET /v1/job/{id}/verdict. Commands print the result and take their exit code from it.
//
// A snapshot does not record since when an allocation has been running or not ready. A command measures both while it
// watches, and applies them with Amend.
//
// All functions are pure, and nothing here is stored or read by the scheduler.
package verdict
