// Package preflight checks whether a machine can be a node, and whether nodes reach each other. `drover up`,
// `drover join` and `drover doctor` print its findings.
//
// Gather reads facts from the machine and changes nothing. Check, CheckProbes and CheckSkew are pure functions of
// facts. What could not be determined is reported as skipped, never as ok.
//
// Firewalls are not recognized by their configuration. Their rules are read from the kernel, with iptables and nft,
// and evaluated for the first packet of a connection to each port (ruleset.go).
package preflight
