// Package regioncert issues and verifies the certificates with which paired regions authenticate each other.
//
// A certificate names a region, a role and a node. It is signed by the region's CA, but it is valid neither for
// membership nor for HTTPS: it has no node identity, no host name and no standard key usage. A verifier checks it only
// against the CAs of the region that it names, so one peer cannot pass as another.
//
// The package does not read the clock or open connections.
package regioncert
