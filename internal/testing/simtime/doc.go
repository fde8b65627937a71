// Package simtime runs tests in virtual time. It wraps testing/synctest so that a failing test does not abort the other
// tests of its package.
package simtime
