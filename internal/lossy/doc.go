// Package lossy copies a task's output to its log file and drops what cannot be written, so that a full disk neither
// blocks the task nor fails its writes.
//
// The init process of exec tasks uses it, so it must import little; see runtime/exec/execinit.
package lossy
