// Package volume implements the volume command for all types of volumes. The parts that depend on the type are listed
// in kinds.go.
package volume
