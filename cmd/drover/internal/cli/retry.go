package cli

import (
	"errors"
	"time"

	"github.com/drover-io/drover/api"
)

// IsTemporary reports whether a retry, possibly on another server, may succeed.
func IsTemporary(err error) bool {
	var apiErr *api.Error
	return !errors.As(err, &apiErr) || apiErr.Status() > 500 || apiErr.Code == api.CodeBusy
}

const (
	// RetryTimeout is how long a command tolerates an unreachable cluster, such as during an election or an agent
	// restart.
	RetryTimeout = 30 * time.Second
	// RetryInterval is the delay between attempts.
	RetryInterval = 300 * time.Millisecond
	// ManyAllocs is the number of allocations above which only failures are reported individually.
	ManyAllocs = 20
)
