// Package health derives the cluster's overview from a snapshot: its problems, which of them cause others, and the
// status of each job. Its functions are pure. Package sched calls it, and has the tests that need a scheduler.
//
// # Adding a problem
//
// Work that keeps failing on an agent is a condition: see status/condition/doc.go. For any other problem:
//
//  1. Choose a kind in state/view_overview.go, or add one and rank it in severityOrder. The kind and the subject
//     identify the alert, so they must not change after a release.
//  2. Write a check like that in upgrade.go, and call it from Input.Overview. A check that needs the leader's memory or
//     the wall clock is called from Server.overview in agent/server/overview.go instead.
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
