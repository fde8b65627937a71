// Package netguard limits the connections that an agent makes on behalf of a namespace that may not use the host
// network. Network policies allow all traffic from nodes, so a download could otherwise reach more than the task can.
package netguard
