// Package clienttls decides whether a client trusts the HTTPS certificate of an agent, and reads the CA certificates
// that users supply for that.
package clienttls
