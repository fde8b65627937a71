// Package constraint compiles the constraints and affinities of a job and evaluates them against nodes and devices.
package constraint
