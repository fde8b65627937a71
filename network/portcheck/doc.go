// Package portcheck evaluates what nodes report about WireGuard's port. A cluster that has the default encryption of a
// release before feature level 8 keeps its plaintext until the port is open wherever traffic would move to it.
package portcheck
