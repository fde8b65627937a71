// Package nearest finds the known name that a misspelled name most likely refers to, for "did you mean" suggestions. It
// has no dependencies, so any package may import it.
package nearest
