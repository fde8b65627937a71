// Package preflight checks whether a machine can run as a node, and whether nodes can reach each other. `drover up`,
// `drover join` and `drover doctor` print its findings.
//
// Gather reads facts from the machine without changing anything. Check, CheckProbes and CheckSkew are pure functions of
// those facts. A check whose result cannot be determined is reported as skipped, never as ok.
//
// Firewall configuration files are not parsed. Instead, the rules are read from the kernel with iptables and nft, and
// evaluated for the first packet of a connection to each port (see ruleset.go).
package preflight
