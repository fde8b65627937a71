// Package doctor implements an agent's side of `drover doctor`.
//
// Diagnose checks the host with package preflight, the node's drivers and pod network (node.go), the network as its
// tasks see it (tasks.go), and its open ports (exposure.go). It then finds the other members (targets.go), probes their
// ports in both directions and compares their clocks (probes.go). Which ports must be reachable depends on the sites of
// both members (sites.go).
//
// A diagnosis needs no leader and changes nothing. A Doctor is safe for concurrent use.
package doctor
