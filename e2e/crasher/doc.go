// Crasher kills an unmodified agent after each of its steps, for TestCrashPoints.
//
//	crasher trace DIR PROGRAM ARG...   runs the agent under ptrace, and starts it again whenever it is killed
//	crasher service                    a task that counts its runs in alloc/data/runs and waits for a signal
//	crasher batch                      likewise, but it exits immediately
//
// A step is a successful system call that changes the files, mounts, cgroups, network or processes of a task, of
// containerd or of the edge. So is the response to each request that changes something in containerd, and the sending
// of one that runs runc. New code is therefore covered without being listed here.
//
// The agent is killed the first time that it completes a step, so it gets further with each start, and the steps of its
// recovery are interrupted too. The test communicates through DIR:
//
//	phase     what the test is doing; nothing is killed without this file
//	points/   an entry for each step after which the agent was killed
//	pid       the PID of the current agent
package main
