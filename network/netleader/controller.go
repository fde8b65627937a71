package netleader

import (
	"context"
	"net"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// Controller moves floating IPs and chooses relays during one term. Set all its fields before calling its methods.
type Controller struct {
	Snapshot func() *state.Snapshot
	Term     uint64
	Now      func() int64  // cluster time
	Location site.Location // of the leader
	Commit   func(context.Context, state.Command) error
	// Observe receives the result of every attempt at recurring work.
	Observe func(ctx context.Context, work string, err error)
	Dial    func(ctx context.Context, addr string) (net.Conn, error)
	Log     hclog.Logger
}
