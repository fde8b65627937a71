// Package apply implements the commands that work on job files, Compose files and Kubernetes manifests: apply, convert,
// explain, fmt and stack. FromGit applies a stack that follows a Git repository.
package apply
