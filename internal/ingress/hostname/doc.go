// Package hostname recognizes the host names for which no public certificate authority issues certificates.
package hostname
