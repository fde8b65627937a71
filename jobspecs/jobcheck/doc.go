// Package jobcheck validates the driver configuration and the networks of a job before the job is scheduled. The
// checks do not depend on any node.
package jobcheck
