// Package undoname names the snapshots that keep what a restore replaces.
//
// The volumes of an allocation are replaced one after the other, so the leader chooses one name for all of them.
// Restoring the snapshot of that name on each undoes the restore. The state stores these names, so their form is fixed.
package undoname
