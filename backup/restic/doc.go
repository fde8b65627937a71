// Package restic runs the restic program, version 0.14 or later, on a repository that package rest serves.
//
// The program runs at low priority, inherits nothing from the environment, has no secrets in its arguments, and dies
// with its context or its parent. Locks have no effect, so the caller must not prune during another operation.
// Snapshot IDs are never abbreviated. A Repository is safe for concurrent use.
package restic
