// Package restic runs the restic program, version 0.14 or later, on a repository that package rest serves.
//
// The program runs at low priority, inherits nothing from the environment, has no secrets in its arguments, and dies
// with its context or its parent. Operations that only read take no lock, so the caller must not prune meanwhile.
// Snapshot IDs are never abbreviated. A Repository is safe for concurrent use.
package restic
