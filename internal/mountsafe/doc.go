// Package mountsafe removes directory trees without entering the file systems that are mounted in them.
//
// A mount point in a directory of the agent may hold the only copy of a user's data, or belong to a file server that
// does not respond. The package therefore never deletes, opens or examines anything below one.
package mountsafe
