// Package network gives the allocations of a node addresses of their own, and makes the kernel lead to them: from
// other nodes, from the node's published ports, and from the addresses of services.
//
// It owns: the network namespaces of allocations, and the links, routes and nftables rules of the pod network. It
// refuses: who has which address (the state says), what a service is (the table says), and what runs in a namespace.
//
// Everything that the kernel holds follows from three things: the node's Config, the NetTable that the servers send,
// and the allocations that AddPod named. Nothing is kept beside it: the kernel is read and compared at start
// and every second, and established connections are never touched.
package network
