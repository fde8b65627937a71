// Command workload runs package internal/upper/soak/workload as a process: the task of every job in `make soak`.
package main
