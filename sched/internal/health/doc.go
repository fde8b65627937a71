// Package health derives the cluster's overview from a snapshot: its problems, which of them cause others, and the
// status of each job. Its functions are pure. Package sched calls it, and has the tests that need a scheduler.
package health
