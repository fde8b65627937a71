// Package wording builds parts of messages: sentences from errors, durations, suggested commands, and the known name
// for a "did you mean". It also finds the objects that a name or an ID prefix refers to.
//
// Operators paste suggested commands into a shell, often as root, while other users choose the names in them. Build
// such commands with Command or ShellQuote.
//
// The package has no dependencies, so any package may import it.
package wording
