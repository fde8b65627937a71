// Package trust implements cluster membership: the cluster's certificate authority (CA), its members' keys and
// certificates, invitation tokens, the file in which an agent stores its keys, and mutual TLS between agents.
//
// The certificates that agents present to users are conventional ones that browsers accept; see SignWeb. Package
// ingress/acme orders publicly trusted certificates.
//
// The package does not access the cluster's state, open connections or read the clock. A node certificate is valid as
// long as the state lists its key. Validity periods are ignored, so neither a wrong clock nor a year of downtime locks
// a node out.
package trust
