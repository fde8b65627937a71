// Package netshare parses and validates descriptions of NFS exports and SMB shares. It does no I/O.
//
// A node passes a share's options to the kernel as root, so only known options are accepted. No error or String method
// of this package contains a password.
package netshare
