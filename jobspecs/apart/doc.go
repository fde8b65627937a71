// Package apart parses untrusted job files in a sandboxed child process, so that no input can crash or stall the agent.
//
// Parse re-executes the agent's binary, which calls Main. The child has limited time and memory and an empty
// environment. Once it has read its input, the kernel denies it any new file descriptor, so it can open neither files
// nor connections. Convert and ConvertManifests convert Compose files and Kubernetes manifests in the same way.
//
// The package knows nothing about the cluster. A parsed job is planned and registered like any other.
package apart
