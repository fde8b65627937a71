// Package nodes marks nodes as disconnected or down. See docs/internals/failure-detection.md.
package nodes
