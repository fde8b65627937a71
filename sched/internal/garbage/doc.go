// Package garbage finds the allocations, jobs and nodes that are no longer needed.
package garbage
