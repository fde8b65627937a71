package voldata

import (
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/internal/host/diskspace"
)

// restic reads the holes of sparse files, and a file once for each hard link. A small volume could therefore keep the
// backups of all other volumes waiting for days. After sizePatience, the files of a volume may be at most maxInflation
// times as large as the space that they occupy, plus sizeAllowance.
const (
	sizePatience  = 5 * time.Minute
	maxInflation  = 100
	sizeAllowance = 16 << 30
)

// sizeLimit decides whether the backup of a directory may continue.
type sizeLimit struct {
	dir       string
	started   time.Time
	allocated int64 // bytes at the last measurement
}

func (l *sizeLimit) allows(apparent int64) bool {
	return apparent <= sizeAllowance+maxInflation*l.allocated
}

// check returns an error if the files that restic has found, with a total length of apparent, take too long to read.
func (l *sizeLimit) check(ctx context.Context, apparent int64) error {
	if l.allows(apparent) || time.Since(l.started) < sizePatience {
		return nil
	}

	// The trailing dot follows a link to a volume that an operator has moved.
	size, err := diskspace.Measure(ctx, l.dir+"/.")
	l.allocated = size.Bytes
	switch {
	case l.allows(apparent):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("its sparse files or hard links occupy %d MiB, but %d GiB would have to be read; "+
		"remove them, or exclude the volume with backup = false", l.allocated>>20, apparent>>30)
}
