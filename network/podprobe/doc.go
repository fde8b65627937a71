// Package podprobe tests the pod network from the network namespaces of running allocations, so that its packets pass
// the same firewall chains as those of tasks. It sends packets only to the node's DNS server and to addresses of the
// pod network, and changes nothing on the machine.
package podprobe
