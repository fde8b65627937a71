// Package safefs opens, creates and removes files in directories that a task can write to.
//
// The agent runs as root, and a task can replace any file in its directories with a symbolic link. The functions of
// this package therefore resolve a path one component at a time and never follow a link below the trusted directory.
// They open no devices or named pipes, and their memory and descriptors are limited for a tree of any size.
//
// Test each new operation on such a directory with internal/testing/linkswap.
package safefs
