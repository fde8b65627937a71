// Package acme orders certificates from a CA such as Let's Encrypt (RFC 8555).
//
// It does not serve HTTP-01 challenges. The response to one consists of the challenge's token and the account's
// thumbprint, so any node can serve it without knowing about the order. For DNS-01 challenges, it creates and removes
// TXT records through a DNS provider.
//
// Package ingress/certplan decides when to order. A RenewalSchedule only tells it the times that the CA suggests
// (RFC 9773).
package acme
