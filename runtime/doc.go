// Package runtime runs the allocations that the leader has assigned to one node.
//
// The Runner has one goroutine per allocation. It manages allocation directories and records, restart policies, checks
// and health, task states and events, the task environment and interpolation, templates, the tokens and API sockets of
// tasks, and log files. The package also fingerprints the host and defines Driver. The subpackages are:
//
//   - containerd, exec, fake: the drivers for containers, for plain processes and for simulations
//   - checks: the probes of health checks, and the status that their results add up to
//   - artifacts: downloads artifacts in an unprivileged process
//   - netguard: limits the connections that a node makes on behalf of a namespace
//   - watchdog: kills the tasks of a singleton whose lease has expired
//   - diskspace: accounts for the machine's disk space
//   - tasklog: the values in which a task's output is passed on
//
// The rows are in state/alloc*.go. The handlers are apiserver/allocations.go, apiserver/exec*.go, apiserver/files.go
// and apiserver/logs.go, and the commands are in cmd/drover/internal/alloc.
//
// An allocation runs as follows:
//
//  1. Package agent/node polls the leader, and passes its orders to Runner.Obey.
//  2. The Runner records the allocation, and runs its Steps, which set up prerequisites such as its directory.
//  3. Each task gets its image, templates and environment, and Driver.Start starts it. Its restart policy applies when
//     it exits.
//  4. Changes signal Runner.Reports, and the agent sends the result of Runner.TakeReport to the leader.
//
// The package does not decide what runs: Runner.Found lists unknown allocations for the leader to decide. It does not
// talk to the servers, and it has no database. Its state consists of container labels and one small record file per
// allocation.
//
// # Invariants
//
//   - Orders are level-triggered. They list allocations to run, stop or remove. An allocation that is in no list is
//     left alone, so an empty or incomplete order never stops anything.
//   - State is persisted before it is acted on, so the agent can be killed at any point. After a restart it reattaches
//     to running tasks, reports the exits that it missed and resumes its work. A lost exit code counts as a failure.
//   - Reports are derived from the allocation's record when they are sent. A check result is valid only for the run of
//     the task in which it was measured.
//   - Terminal states are final. A finished allocation never restarts. It is reported as terminal only when nothing but
//     its directory remains, and the directory stays until the leader orders its removal.
//   - A task starts only after its volumes are mounted (see VolumeBackend), and they are unmounted only after all tasks
//     of the allocation have exited.
//   - A running task is stopped for a user or a template only once its image is pulled and its environment resolves.
//     Runner.Prepare does the same for an allocation that is not placed yet.
//   - No process of a singleton starts without a valid lease, and a Watchdog kills them all once it expires.
//   - A task that is not running when the Runner is opened, for example after a reboot, restarts only after the leader
//     has confirmed its allocation, which may have been rescheduled in the meantime.
//
// Open starts and stops nothing. Run does the work until its context is canceled, and leaves the tasks running. All
// other methods of Runner are safe for concurrent use before, during and after Run.
package runtime
