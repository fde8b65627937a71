// Package netnode applies the cluster's network state to a node. Pods maintains the pod network in the kernel, and Edge
// supplies the edge process, which serves DNS and ingress, with services, settings and TLS certificates.
//
// Table is the node's copy of that state. It polls the servers, and is cached on disk. FloatingIP holds the floating IP
// while the table assigns it to the node.
package netnode
