// Package podlife checks that submitted jobs keep the rules for Kubernetes pods where a template's hash cannot decide.
// Versions from before level 6 and jobs from older clients have no hash.
package podlife
