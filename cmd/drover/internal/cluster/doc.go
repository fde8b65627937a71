// Package cluster implements the commands that show the cluster as a whole: events, health, status and top.
package cluster
