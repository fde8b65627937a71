// Package templates renders the templates of tasks: those of Go's text/template, with the functions that Nomad's users
// know.
//
// It owns the functions, the limits of a rendering, and what is said of functions whose data does not exist. It knows
// no task and no node: whatever a template reads comes through Read. It is a leaf that every room may import: job files
// are checked with it and nodes render with it.
//
// Template.Render stops common mistakes (limits.go), but Go cannot limit the memory or the stack of a goroutine, nor
// interrupt a function. Only a Pool, which renders in child processes, is safe for templates of untrusted users.
//
// To add a function that reads something new, move it from absent (absent.go) to reading (read.go), and have the node's
// Values (package runtime) answer it. What it read is part of a rendering's Digest, so that a
// change of it is noticed.
package templates
