//go:build !linux

package gitfetch

import (
	"context"
	"errors"
)

func runProcess(context.Context, request) ([]byte, error) { return nil, errors.ErrUnsupported }
