// Package volume implements `drover volume` for all types of volumes, and `drover plugin`. The parts that depend on the
// type are listed in kinds.go.
package volume
