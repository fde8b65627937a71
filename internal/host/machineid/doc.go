// Package machineid records which machine a data directory belongs to, so that an agent notices a cloned disk before it
// acts as the original node. It protects against mistakes, not against root on a member.
package machineid
