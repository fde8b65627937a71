// Package images decides which tags the leader checks for newer images, what it records and announces, and which
// job it updates automatically.
//
// Its functions read a snapshot and are given the time. Package apiserver queries the registries and proposes the
// commands. Waits are measured in dates, because an idle cluster loses cluster time when its leader changes.
package images
