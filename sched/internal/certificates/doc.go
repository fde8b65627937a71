// Package certificates decides which names need an ACME certificate, and which certificates to order now.
package certificates
