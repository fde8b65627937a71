// Package apps judges Drover by real software. TestApplications takes the servers of examples/apps through updates and
// failures. TestDocker compares Compose projects with a Docker engine, and TestKubernetes compares manifests and their
// edits with a Kubernetes cluster. They run only in `make test-apps`; see README.md.
package apps
