// Package nodeattr encodes the host names of a node's certificate files in a node attribute, so that the servers know
// which HTTPS routes have a certificate.
package nodeattr
