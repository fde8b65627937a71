// Package indexguard keeps a client that appends to a restic repository from damaging the existing snapshots.
//
// restic trusts all index files alike. One that it cannot load makes every snapshot unreadable, and one that lists a
// second copy of a blob lets `restic prune` delete the real one. A Guard therefore decrypts each new index before it is
// stored, and accepts it only if it is well-formed and mentions no pack or blob that an earlier index has. The format
// is described at https://restic.readthedocs.io/en/stable/100_references.html.
//
// Index compares the stored index files with the packs.
package indexguard
