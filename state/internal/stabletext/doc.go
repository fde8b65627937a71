// Package stabletext maps case, parses regular expressions and converts host names with results that do not depend on
// the Go toolchain.
//
// The tables of package unicode and the syntax of package regexp grow with each Go release. The Raft state machine must
// not follow them: two builds of one version would apply an entry differently, and so would a later replay of the log.
// The functions here treat what was added after Unicode 17 and Go 1.27 as unknown. Accepting more requires a new
// feature level.
//
// Unicode rarely changes a character that it has already assigned. The tests compare fingerprints to detect that.
//
// All functions are safe for concurrent use.
package stabletext
