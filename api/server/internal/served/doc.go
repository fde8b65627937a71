// Package served determines what starting a stopped job runs. If the job's last deployment did not succeed, that is the
// version with which each group last served, and not the newest one.
package served
