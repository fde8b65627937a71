// Package podlife checks that submitted jobs keep the rules for Kubernetes pods where a template's hash cannot decide.
// Versions that were stored before level 6 have no hash.
package podlife
