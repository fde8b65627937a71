// Package apps judges Drover by real software. TestApplications takes the servers of examples/apps through updates and
// failures, and TestDocker compares Compose projects on Drover and on a Docker engine. Both run only in
// `make test-apps`; see README.md.
package apps
