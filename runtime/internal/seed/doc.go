// Package seed gives an empty volume the files and the owner that an image has at the volume's mount point.
//
// The volume may be mounted on several nodes, whose agents may die at any time, and a file server may have no locks.
// The state of a copy is therefore kept in the volume:
//
//  1. A node creates its staging directory, checks that the volume is still empty, and copies the files.
//  2. It commits the copy by renaming the directory to a fixed name. That succeeds for one node.
//  3. Any node that finds this name discards all staging directories, so that none can be committed later. It then
//     moves the files into place, without replacing any, and removes the name.
//
// Running tasks can change the volume meanwhile, so it is accessed through descriptors and no link is followed. The
// image must not change.
package seed
