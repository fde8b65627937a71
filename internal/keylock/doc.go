// Package keylock provides a set of mutexes that are identified by string keys.
package keylock
