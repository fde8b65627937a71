// Package statetest builds snapshots from rows, for table tests of decisions. Each case changes one thing in a small
// cluster, without the commands that would lead there.
package statetest
