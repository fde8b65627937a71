// Package host inspects the machine that the agent runs on: its attributes, capacity, utilization and devices.
//
// It also finds the TCP addresses on which processes listen, to explain why a connection to a task was refused. For
// that it only reads /proc, and never connects to anything.
package host
