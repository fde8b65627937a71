package images

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/drover-io/drover/runtime"
)

// WrapDaemonError prefixes err with the formatted operation, and adds runtime.ErrUnavailable if the daemon was
// unreachable. It returns nil if err is nil.
func WrapDaemonError(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	what := fmt.Sprintf(format, args...)
	if IsDaemonUnavailable(err) && !errors.Is(err, runtime.ErrUnavailable) {
		return fmt.Errorf("%s: %w: %w", what, runtime.ErrUnavailable, err)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// IsDaemonUnavailable reports whether err means that the daemon did not respond. The client does not map connection
// errors to types, so their texts are matched.
func IsDaemonUnavailable(err error) bool {
	if errors.Is(err, runtime.ErrUnavailable) || errdefs.IsUnavailable(err) || errdefs.IsDeadlineExceeded(err) ||
		errors.Is(err, context.DeadlineExceeded) {
		return true
	}
	text := err.Error()
	for _, sign := range []string{"connection refused", "transport is closing", "error reading from server",
		"ttrpc: closed", "failed to create TTRPC connection"} { // a shim exits with its allocation's last container
		if strings.Contains(text, sign) {
			return true
		}
	}
	return false
}
