// Package appview defines the wire types of applications, which only the web UI reads.
//
// An application is a stack, a Git source that has not created its stack yet, or a job outside any stack. It is derived
// on reads and never stored. Runs, one-off jobs and the jobs of scheduled groups belong to their owner's application.
//
// Times are in nanoseconds since the Unix epoch.
package appview
