// Package dockermove moves a Compose project from a Docker engine to the cluster, and back.
//
// Mover.Survey compares the project's job with what Docker has. For `apply --from-docker`, Survey.Move then shows the
// plan and takes the steps. For any other first apply, Survey.CheckFirst protects Docker's data. Mover.GoBack undoes a
// move, however far it came.
//
// These rules hold even if the process is killed:
//
//   - Everything that can be refused is refused before Docker's project stops.
//   - The record with the way back is in the engine before that, see record.
//   - The job is submitted only after a complete copy of containers that did not run, and cannot restart.
//   - Docker's project starts again only after the job has stopped.
//   - A volume of the cluster is replaced only if it was never filled, or the record shows that it is a stale copy.
//
// Nothing here writes to Docker's volumes or directories.
package dockermove
