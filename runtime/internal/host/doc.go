// Package host inspects the machine that the agent runs on: its attributes, capacity, utilization and devices.
package host
