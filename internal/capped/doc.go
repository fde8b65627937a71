// Package capped collects the output of other programs in bounded memory, truncates text, and limits the memory of a
// process.
//
// Its writers never fail, so that a program that writes too much is not stopped by a closed pipe. They do not embed
// bytes.Buffer: io.Copy, and with it os/exec, would use the promoted ReadFrom and bypass the limit.
package capped
