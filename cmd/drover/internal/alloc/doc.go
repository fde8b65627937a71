// Package alloc implements the `drover alloc` commands. It also formats allocations, their failures and placement
// results for other commands.
package alloc
