//go:build !linux

package docker

import (
	"context"
	"errors"
	"io"
	"io/fs"
)

// canExport is false because the engine runs in a virtual machine.
const canExport = false

func export(context.Context, string, io.Writer) error { return errors.ErrUnsupported }

func usedBytes(info fs.FileInfo, _ map[[2]uint64]bool) int64 { return info.Size() }
