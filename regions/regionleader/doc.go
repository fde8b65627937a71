// Package regionleader exchanges the list of exported services between paired regions.
//
// Every server answers one route for the leaders of its peers, on the peer port but outside the API, so that a peer's
// certificate is accepted for nothing else. The leader long-polls that route in each peer, and stores what its nodes
// need in the peer's row.
//
// A peer may be compromised. Its responses are limited in size and rate, and can change only its own row.
package regionleader
