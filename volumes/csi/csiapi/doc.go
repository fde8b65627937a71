// Package csiapi converts between the rows of CSI volumes and the types of the API, which are those of Nomad. Its
// functions are pure, and leave authorization to their callers.
package csiapi
