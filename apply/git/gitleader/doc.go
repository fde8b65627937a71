// Package gitleader is the leader's controller for the stacks that follow Git. It polls each source, runs apply once
// for each change of its directory, and reports the outcome to the forge. It repeats a run that has stored nothing. It
// never waits for a deployment, and never repairs drift.
//
// Each source has one goroutine, which is replaced when a user changes the source. A cluster without sources has none.
// A new leader needs only the rows: the entry that stores the jobs also stores the run, so none is applied twice.
//
// The decisions are the pure functions in decide.go. A Controller is safe for concurrent use.
package gitleader
