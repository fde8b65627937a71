// Package checks runs the probes of health checks, and turns their results into a status.
//
// Host.Probe implements the tcp, http, grpc and script check types. A probe connects to the address that it is given
// and never follows a redirect to another one.
//
// A Tracker follows the results of one check. It applies the success and failure thresholds, the start-up grace period,
// flap damping and check_restart. It has no clock and does no I/O.
//
// When to probe, and what a status means for an allocation, is up to package runtime.
package checks
