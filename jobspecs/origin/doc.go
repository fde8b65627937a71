// Package origin handles what a stored job was made from: Kubernetes objects, and the record of a release.
//
// Kubernetes stores each object separately, but a conversion copies it into the jobs that it affects. Check decides
// whether manifests can be applied without the rest of their application. It compares an input with the state.Origin of
// the stored jobs, and refuses it where the results would differ. For a job without an origin, it compares routes,
// ports and policies instead. The leader calls it, or the CLI if the leader is too old.
//
// Record completes the state.Release of a request from the stored job.
//
// The functions do no I/O.
package origin
