// Package timeskip lets a simulation advance cluster time, without an exported name in the agent's packages.
package timeskip
