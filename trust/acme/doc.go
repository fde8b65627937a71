// Package acme orders a certificate for a host name from an authority such as Let's Encrypt (RFC 8555).
//
// It answers no challenge. The answer to one by HTTP is its token and the account's thumbprint, so every node can give
// it without having heard of the order.
//
// It refuses: the state, and to decide when to order.
package acme
