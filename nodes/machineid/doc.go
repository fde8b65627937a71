// Package machineid records outside a data directory that the directory has held a node, so that an agent can tell a
// missing disk from a new machine. A machine has one record for each data directory. A record contains no secrets, and
// only decides whether an agent may start: the node's identity stays in the data directory.
package machineid
