// Package origin handles what a stored job was made from: Kubernetes objects, and the builds of its images.
//
// Kubernetes stores each object separately, but a conversion copies it into the jobs that it affects. Check decides
// whether manifests can be applied without the rest of their application. It compares an input with the state.Origin of
// the stored jobs, and refuses it where the results would differ. For a job without an origin, it compares routes,
// ports and policies instead. The leader calls it, or the CLI if the leader is too old.
//
// A Build records the project and the commit that an image was built from.
//
// The functions do no I/O.
package origin
