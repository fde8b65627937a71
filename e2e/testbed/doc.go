// Package testbed simulates a cluster of machines on one host for the demo, the drills and the end-to-end tests. Each
// machine is a small init process in separate network, mount and PID namespaces (and a user namespace when not run as
// root), attached to a shared bridge, with its own /proc, /run, kernel boot ID and disk directory. Killing the init
// process kills everything on the machine immediately, like a power failure. Starting it again on the same directory is
// a reboot. A Site puts machines behind a NAT router.
//
// The cluster is secure unless Options.Open is set. Node.API, Node.Drover and Node.Env carry its CA certificate and a
// management token.
//
// The package also has what those programs share: a builder of job files (Job), conditions to poll (Check…), requests
// to examples/hello (Get…), the agents' logs (LogTails) and an ACME server.
//
// A program that uses this package must call Main first, because the package re-executes the program inside the
// bridge's namespace and as each machine's init. Unless Detach was called, nothing that the package creates outlives
// the program, even if the program is killed.
package testbed
