// Package procstate tells a process that is slow from one that is stuck, by what the kernel reports about it. A process
// that computes, or waits for a CPU or a disk, is slow: killing it gains nothing, because its replacement would be too.
package procstate
