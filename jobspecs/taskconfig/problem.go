package taskconfig

import (
	"errors"
	"strings"
)

// Problem is a driver's error or warning about a task's config block.
type Problem struct {
	Key  string // such as "ports", or "mount[1]" for the second mount block
	Text string
}

// Error returns a message such as "config.ports: must be a list of strings, not true".
func (p Problem) Error() string { return "config." + p.Key + ": " + p.Text }

// Option returns the key without its index, such as "mount".
func (p Problem) Option() string {
	name, _, _ := strings.Cut(p.Key, "[")
	return name
}

// ErrNotRetryable means that a task cannot start on this node, however often it is restarted.
var ErrNotRetryable = errors.New("not retryable")
