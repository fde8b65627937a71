// Package pinning decides which digest each image tag of a job gets, resolves the tags of stored jobs again, and learns
// the platforms of pinned images.
//
// It selects a task's credentials, the nodes that may query its registry, and the outcome of a tag that cannot be
// resolved. The caller authorizes the request, decrypts, and contacts registries.
package pinning
