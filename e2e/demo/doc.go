// Command demo shows what Drover is for, unattended: a cluster forms, a job runs, a version that crashes is
// reverted while clients ask, an agent is killed and comes back to its containers, a node dies and its allocations run
// elsewhere, a node reboots and its service with a health check serves again. Each step prints what happened and how
// long it took; the exit code is 0 only when all of it did.
//
// Nodes are namespaces of this machine (package herd). As root they run containers, with DRIVER=exec or as another user
// plain processes. Where the kernel gives no namespaces the agents share the loopback interface, and `drover node lost`
// declares the death of a node.
package main
