//go:build !linux

package capped

import "math"

// machineMemory reports no limit. Only agents size themselves to their machine.
func machineMemory() int64 { return math.MaxInt64 }
