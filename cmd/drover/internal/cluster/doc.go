// Package cluster implements the commands that concern the cluster as a whole: events, health, rebalance, status, top
// and why.
package cluster
