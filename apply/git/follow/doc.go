// Package follow computes the settings and credentials of a stack's Git source from the stored ones and a request.
//
// It keeps the keys that the repository depends on, and never lets a stored password or token reach another host. It
// does no I/O, checks no permissions, and its errors quote neither URLs nor secrets.
package follow
