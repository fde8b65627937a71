// Package probe is the code that the recorder inserts into a temporary copy of package state. Capture collects the logs
// that tests apply, and Conditions observes and overrides the conditions that apply evaluates.
package probe
