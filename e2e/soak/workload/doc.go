// Command workload runs package e2e/model/soak/workload as a process: the task of every job in `make soak`.
package main
