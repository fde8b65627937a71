// Package footprint returns the memory that a long-running process no longer uses to the kernel.
//
// Go lets the heap grow to twice its live size and keeps that memory, which saves CPU time in a busy process. The
// daemons of a node are idle most of the time, and would hold the garbage of their startup or their last deployment.
package footprint
