// Package netview compares two versions of a state.NetTable. Consecutive versions share the slices of their unchanged
// services, so the comparison does not look at routes or endpoints.
package netview
