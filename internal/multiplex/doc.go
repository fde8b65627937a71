// Package multiplex sends an agent's requests to a server over one HTTP/2 connection.
//
// An HTTP/1.1 client closes its connection to abandon a request, so a slow server must also perform a TLS handshake for
// every timeout. With HTTP/2, a timeout resets only a stream.
//
// The dial function performs the TLS handshake, and net/http treats its result as an unencrypted connection. Servers
// that do not negotiate HTTP/2, such as those of an open cluster, get HTTP/1.1.
package multiplex
