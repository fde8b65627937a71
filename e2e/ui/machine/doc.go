// Command machine runs a command next to an empty secure cluster of one real machine (package testbed), which has
// containers, an ingress and a storage pool. An ACME server issues certificates for shop.test and www.shop.test.
// The command runs in the machine's private network, and gets these environment variables:
//
//	DROVER_ADDR, DROVER_TOKEN  the agent's URL and a management token
//	ACME_ROOT                  a file with the root of the certificates that the ACME server issues
//	IMAGES                     a directory with guestbook-1.tar and guestbook-2.tar, see package guestbook
//	REGISTRY                   the address of a registry without TLS, which has guestbook:1.0, 1.1 and 2
//
// Containers and storage pools need root. Without them, machine says so and does not run the command.
package main
