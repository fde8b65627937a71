// Package refusals explains which groups cannot connect to a service, and what would allow it. It reads the rules that
// package network enforces: network policies, isolated namespaces and the networks of Compose projects. Its functions
// are pure.
package refusals
