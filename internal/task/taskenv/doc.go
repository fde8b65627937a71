// Package taskenv defines the built-in environment variables of a task. Nodes set them, and job validation checks
// references to them.
package taskenv
