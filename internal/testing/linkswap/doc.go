// Package linkswap tests operations on directories that a task can write to.
//
// It replaces each component of a path with a symbolic link into a canary directory, and with a named pipe, both before
// and during the operation. The test fails if the operation opens or changes anything in the canary, or opens the pipe,
// which also stands for a device.
package linkswap
