// Package memsize estimates the memory that a decoded value takes.
package memsize
