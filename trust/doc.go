// Package trust says who belongs to a cluster: the keys of its members, the certificates that its authority signs for
// them, the invitations by which they come, and the encrypted connections between them.
//
// It owns: certificates, tokens of invitations, the file in which an agent keeps its keys, and TLS.
//
// Certificates for users are ordinary ones, as browsers want them: see SignWeb. Package trust/acme orders those
// that browsers believe by themselves.
//
// It refuses: the state, the network, and the clock. A certificate counts for as long as the state lists its key; dates
// are not looked at, so that neither a wrong clock nor a machine that was off for a year shuts anybody out.
package trust
