// Package acme orders a certificate for a host name from a CA such as Let's Encrypt (RFC 8555).
//
// It does not serve challenges. The response to an HTTP-01 challenge consists of the challenge's token and the
// account's thumbprint, so any node can serve it without knowing about the order.
//
// The package neither accesses the cluster's state nor decides when to order.
package acme
