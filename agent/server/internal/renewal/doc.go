// Package renewal follows a CA's suggestions of when to renew certificates (ARI, RFC 9773).
//
// The suggestions are only in the leader's memory, and a new leader requests them again. The package places no orders.
package renewal
