// Package migrate implements the commands that move a cluster from Nomad: `migrate nomad` and `config convert`.
//
// A migration lists what Nomad has (inventory.go) and turns each object into a step. A step compares the object with
// Drover's and returns the write that it needs, if any. A report runs the same steps as an import, without the writes.
// Nothing records earlier runs, so an interrupted or repeated run starts from what both clusters contain.
package migrate
