// Package certplan decides which names need an ACME certificate, and which certificates to order now.
package certplan
