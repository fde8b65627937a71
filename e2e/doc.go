// Package e2e contains the end-to-end tests. They run real agents and containers on simulated machines (see package
// testbed), which they kill, reboot and fill up. Each test is a scenario on one cluster, with subtests that build on
// each other. The tests require permission to create namespaces, and those with containers require root. Tests that
// cannot run are skipped. `make test` runs only TestSmoke. The longer tests that restore data run only in
// `make test-data`.
//
// The clusters are secure, except in TestOpenCluster.
//
// Most tests spend their time waiting, so they run in parallel. Tests in which no request may fail do not, so that they
// have the host to themselves as far as possible.
//
// DROVER_BIN and HELLO_BIN are the paths of the binaries to test. A binary whose variable is not set is built for the
// run.
package e2e
