// Package netnode applies the cluster's network state to a node. Pods maintains the pod network in the kernel, and Edge
// supplies the edge process, which serves DNS and ingress, with services, settings and TLS certificates.
package netnode
