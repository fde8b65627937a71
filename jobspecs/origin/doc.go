// Package origin decides whether Kubernetes manifests can be applied without the rest of their application.
//
// Kubernetes stores each object separately, but a conversion copies it into the jobs that it affects. Check compares
// an input with the state.Origin of the stored jobs, and refuses it where the results would differ. For a job without
// an origin, it compares routes, ports and policies instead.
//
// The functions do no I/O. The leader calls them, or the CLI if the leader is too old.
package origin
