package image

import (
	"math"
	"os"
)

// freeSpace sets no limit, because no node shares the disk of a Windows client.
func freeSpace(*os.File) int64 { return math.MaxInt64 }
