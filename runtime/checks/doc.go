// Package checks turns the probe results of one health check into its status. It applies the success and failure
// thresholds, the start-up grace period, flap damping and check_restart. It has no clock and does no I/O.
package checks
