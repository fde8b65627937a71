//go:build !linux

package cli

import (
	"errors"
	"net"
)

// peerUID is never reached: only Linux has local agents.
func peerUID(net.Conn) (int, error) { return 0, errors.ErrUnsupported }
