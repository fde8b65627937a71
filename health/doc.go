// Package health derives the cluster's overview from a snapshot: its problems, which of them cause others, and the
// status of each job. Its functions are pure. Package sched implements its Scheduler, and has the tests that need one.
//
//	affected   finds the jobs that a problem affects, and gives the problem its title
//	alerts     sends problems, resolutions, events and heartbeats to webhooks
//	preflight  checks whether a machine can run as a node, for `drover up`, `join` and `doctor`
//	doctor     runs those checks on an agent, and probes the other members
//
// The other parts are in these files:
//
//	rows        state/alert.go, state/node_condition.go; state/view_overview.go has the derived types
//	wire types  api/overview.go, api/alerts.go, api/doctor.go
//	handlers    apiserver/overview.go, apiserver/job_problems.go, apiserver/alerts.go, apiserver/doctor.go
//	commands    cmd/drover/internal/cluster (health), cmd/drover/internal/operator (alert)
//	wiring      agent/server/schedule.go, agent/server/overview.go, agent/alerts.go, agent/doctor.go
//
// `drover health` requests the overview from a server, which caches it for a few seconds. [Input.Overview] runs its own
// checks, and adds the problems that images, regions, upgrade, stacksource and the volume planners report. It links
// each problem to its cause, and sorts them by severity. On the leader, package alerts watches the same overview.
//
// # Adding a problem
//
// Work that keeps failing on an agent is a condition: see status/condition/doc.go. For any other problem:
//
//  1. Choose a kind in state/view_overview.go, or add one and rank it in severityOrder. The kind and the subject
//     identify the alert, so they must not change after a release.
//  2. Write a check like that in quotas.go, and call it from Input.Overview. One that needs only a snapshot belongs to
//     its subject, as in upgrade/problems.go. One that needs the leader's memory or the wall clock is called from
//     Server.overview in agent/server/overview.go instead.
//  3. Skip the objects of namespaces that are not visible to the reader.
//  4. Call add for a problem, which sends an alert and makes `drover health` fail, or warn for a warning, which does
//     neither. Warnings are not truncated, so limit their number. Set What, Why, a suggested command and, if it is
//     known, Since in cluster time.
//  5. If another problem can explain it, set Cause or NodeIDs, or extend directCause in causes.go. A consequence sends
//     no alert.
//  6. Test that it appears and disappears, as in sched/overview_test.go, and describe it on its feature's page of the
//     manual.
//
// The CLI, the web UI and alerts need no change for a new kind. health/affected derives a problem's jobs from
// its subject.
package health
