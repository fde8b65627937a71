// Package panics recovers from panics in code that handles network input, so that a bug fails one request instead of
// the process. Elsewhere a panic must end the process, which Wait ensures for loops that own goroutines.
//
// It must not be used in the Raft state machine: a server that continued after a partly applied command would diverge
// from the others.
package panics
