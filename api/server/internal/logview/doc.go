// Package logview selects from the copies of task logs what a request would have read on the node, and marks the gaps.
// It does no I/O, and decodes lines only as they are consumed.
package logview
