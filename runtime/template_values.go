package runtime

import (
	"context"
	"fmt"
	"strings"

	"github.com/drover-io/drover/internal/templates"
	"github.com/drover-io/drover/state"
)

// Values answer what templates read beyond their task's environment and files. What a function reads that is yet to
// come, such as variables of the cluster, is answered here; see package internal/templates.
type Values interface {
	// Read answers a call of a function in a template of an allocation: "env" with the name of a node's value
	// ("attr.cpu.arch", "meta.rack"). What does not exist is nil. ErrUnavailable: try again.
	Read(ctx context.Context, a *state.Alloc, function string, args ...string) (any, error)
	// Changed is closed when an answer may have changed since it was called.
	Changed() <-chan struct{}
}

// nodeValues are what the node says of itself.
type nodeValues struct {
	node    func() *state.Node
	changed broadcast
}

// Read implements env and sockaddr.
func (v *nodeValues) Read(_ context.Context, _ *state.Alloc, function string, args ...string) (any, error) {
	switch function {
	case "env":
		if s, ok := newScope(v.node(), nil)[args[0]]; ok {
			return s, nil
		}
		return nil, nil
	case "sockaddr":
		return templates.Sockaddr(strings.Join(args, " "))
	}
	return nil, fmt.Errorf("nothing on this node answers %s: %w", function, ErrNotRetryable)
}

// Changed is closed by the next call of NodeChanged.
func (v *nodeValues) Changed() <-chan struct{} { return v.changed.wait() }

// NodeChanged has templates looked at again that read what the node says of itself.
func (r *Runner) NodeChanged() { r.node.changed.notify() }
