// Package node implements the `drover node` commands, including drains, removals and node pools, and `drover site`.
package node
