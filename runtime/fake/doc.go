// Package fake is a task driver that simulates tasks. Each task follows a script in its job's config block, and
// operations can be made to fail by name. It is used by simulations of thousands of nodes, by the tests of package
// runtime, and to try a cluster on a machine with nothing installed.
//
// Machine holds the tasks of one simulated machine, and Driver is an agent's view of it. A Machine outlives its
// drivers, as a real machine outlives its agent, and Machine.Reboot stops everything on it. With Machine.Launch, a test
// runs its own code as the tasks.
//
// The package creates no processes or background goroutines, timers only for the leases of singletons, and no files
// except for appending a script's output to the task's logs. A task's exit is computed from its script on demand, so a
// running task costs nothing, even in virtual time.
//
// All methods are safe for concurrent use.
package fake
