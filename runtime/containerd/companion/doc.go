// Package companion holds the small programs that our binary becomes next to a container: Init, process 1 inside where
// a job asks for one; the copier of a terminal's output to the task's log file, which containerd starts beside the
// shim; and what stands before runc for a container with secrets in its environment.
//
// All are stateless and outlive the agent. Main looks at the arguments and runs one of them; it must come before
// anything else a program does.
package companion
