// Package apply implements `drover apply` and `drover convert`, which read job files, Compose files and Kubernetes
// manifests. FromGit applies a stack that follows a Git repository.
package apply
