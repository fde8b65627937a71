// Package gauge reports the hardware that a benchmark runs on and the resource usage of processes: the MACHINE {…}
// line, the disk that holds a directory, and a process's CPU time and memory. It also computes medians. It reads /proc
// and starts no processes.
package gauge
