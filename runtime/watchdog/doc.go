// Package watchdog kills the tasks of a singleton whose lease has expired, whether or not the agent is running.
//
// The agent writes the deadlines of its leases to a file in memory-backed storage. The watchdog process, which is the
// Drover binary re-executed in its own session, polls that file. At a lease's first deadline it sends SIGTERM to every
// process in the allocation's cgroup. From the second one it kills them, and keeps doing so until the lease is renewed.
// Deadlines are times of CLOCK_BOOTTIME, which counts while the machine is suspended and ignores the wall clock.
//
// The process exists only while the node has leases. An upgraded agent renews them before it replaces the process,
// so the format of the file must not change.
package watchdog
