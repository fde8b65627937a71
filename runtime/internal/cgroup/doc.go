// Package cgroup reads and writes the cgroup v1 and v2 files for CPU pinning, CPU weights, memory protection and
// resource usage.
package cgroup
