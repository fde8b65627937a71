// Package acme orders certificates from a CA such as Let's Encrypt (RFC 8555).
//
// It does not serve HTTP-01 challenges. The response to one consists of the challenge's token and the account's
// thumbprint, so any node can serve it without knowing about the order. For DNS-01 challenges, it creates and removes
// TXT records through a DNS provider.
//
// Controller is the leader's loop. It orders the certificates that package ingress/certplan finds due, or that the CA
// suggests renewing (RenewalSchedule, RFC 9773), and commits each result. All progress is in the cluster's state.
package acme
