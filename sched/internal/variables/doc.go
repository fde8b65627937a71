// Package variables delivers changed variables and requested restarts to running allocations and pods.
package variables
