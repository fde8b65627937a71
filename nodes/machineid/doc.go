// Package machineid ties a data directory to its machine, so that an agent notices a cloned or a missing disk.
//
// A Record in the data directory says which Machine it belongs to. With it, an agent notices a cloned disk before it
// acts as the original node. That protects against mistakes, not against root on a member.
//
// An EnrollmentFile outside the data directory says that the directory has held a node. With it, an agent can tell a
// missing disk from a new machine. A machine has one for each data directory. It contains no secrets, and only decides
// whether an agent may start: the node's identity stays in the data directory.
package machineid
