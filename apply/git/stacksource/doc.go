// Package stacksource interprets the row of a stack that follows Git, state.StackSource. It computes the settings after
// a request, encrypts the credentials, and derives the status that the API, `drover health` and the commit status
// share. It does no I/O. The leader's controller is in apply/git/gitleader.
package stacksource
