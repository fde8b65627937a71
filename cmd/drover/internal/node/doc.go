// Package node implements the `drover node` commands, including drains, removals and node pools.
package node
