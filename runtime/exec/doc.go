// Package exec is the task driver that runs native processes. It needs no image, daemon or other software.
//
// The driver re-executes its own binary as `drover exec-init` (runtime/exec/execinit). This small init is the first
// process in the task's namespaces or, if the kernel allows none, a session leader and subreaper. It waits for one byte
// on a pipe before it starts anything, so a task never runs if the agent died before recording it. It then starts the
// command, reaps children, and writes the command's exit status to a file. It also copies the command's output to
// the log files. None of this depends on the agent, which can restart and find the task by its state file.
//
// A task has these files and cgroups on the node:
//
//	<Dir>/<alloc>~<task>/state.json   written before init starts, and with its PID before init may proceed
//	<Dir>/<alloc>~<task>/started      written by init: the command's PID in init's namespace
//	<Dir>/<alloc>~<task>/exit         written by init: the exit status, or that the command never started
//	<Dir>/<alloc>~<task>/resolv.conf  the task's DNS configuration, if it differs from the node's
//	<cgroup root>/drover/<node>/<alloc>/<task>  the command and its descendants
//	<cgroup root>/drover/exec-init              the init processes of all tasks, which use very little
//
// A state file from an earlier boot is ignored. A task whose init has exited without writing an exit file has an
// unknown exit status.
//
// The package owns these files, the namespaces and the cgroup. Restarts, timeouts, log rotation and the decision what
// to run belong to the Runner. All methods are safe for concurrent use. Two Drivers must not use the same Dir at the
// same time, which the agent's lock on its data directory ensures.
package exec
