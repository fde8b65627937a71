package netnode

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// gatewayCerts keeps the credentials with which the edge authenticates to other regions. They are cached on disk, so
// that a node that restarts without a server can still use them.
type gatewayCerts struct {
	file    string
	nodeID  string
	request certRequester
	log     hclog.Logger

	regions atomic.Pointer[state.NetRegions] // nil unless the table has exports or failovers
	changed chan struct{}
	current atomic.Pointer[gatewayCert] // nil without credentials
}

// gatewayCert is the on-disk form of the credentials.
type gatewayCert struct {
	regions.Credentials
	NodeID string
	Region string
	CA     uint64
	Issued time.Time // by this node's clock
}

// certRequester obtains a gateway certificate.
type certRequester func(context.Context, *api.GatewayCertificateRequest) (*api.GatewayCertificate, error)

// requestFrom returns a certRequester that tries each server. It needs no leader.
func requestFrom(servers *peers.Peers) certRequester {
	return func(ctx context.Context, req *api.GatewayCertificateRequest) (got *api.GatewayCertificate, err error) {
		err = servers.Each(ctx, func(ctx context.Context, server *api.Client) (err error) {
			got, err = server.NodeGatewayCertificate(ctx, req)
			return err
		})
		return got, err
	}
}

func openGatewayCerts(file, nodeID string, request certRequester, log hclog.Logger) *gatewayCerts {
	g := &gatewayCerts{file: file, nodeID: nodeID, request: request, log: log, changed: make(chan struct{}, 1)}

	var cached gatewayCert
	text, err := os.ReadFile(g.file)
	if err == nil {
		err = json.Unmarshal(text, &cached)
	}
	if err == nil {
		_, err = cached.TLS()
	}

	if err == nil && cached.NodeID == g.nodeID {
		g.current.Store(&cached)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.log.Warn("cannot read the cached gateway certificate; requesting a new one", "error", err)
	}
	return g
}

// follow records a table's regions, which may be nil, and returns the current credentials, or nil. It does not block.
func (g *gatewayCerts) follow(r *state.NetRegions) *regions.Credentials {
	if r != nil && len(r.Exports)+len(r.Failovers) == 0 {
		r = nil
	}
	if g.regions.Swap(r) != r {
		select {
		case g.changed <- struct{}{}:
		default:
		}
	}

	if c := g.current.Load(); c != nil {
		return &c.Credentials
	}
	return nil
}

// outdated reports whether the credentials, which may be nil, must be replaced.
func (c *gatewayCert) outdated(r *state.NetRegions, now time.Time) bool {
	if c == nil || c.CA != r.CA || c.Region != r.Self {
		return true
	}
	return now.Sub(c.Issued).Abs() >= regions.RenewAfter // the clock may have been set back
}

// run renews the credentials while they are needed, until ctx is canceled. It calls onUpdate after each renewal.
func (g *gatewayCerts) run(ctx context.Context, onUpdate func()) error {
	const checkInterval = time.Minute
	backoff := pause.Backoff{Initial: 250 * time.Millisecond, Max: 10 * time.Second}

	for {
		r := g.regions.Load()
		if r != nil && g.current.Load().outdated(r, time.Now()) {
			err := g.renew(ctx, onUpdate)
			condition.ObserveWork(ctx, state.ConditionCertificatesFailing, "renew the gateway certificate", err)

			// Also after a success, because the server may know another CA than the table does.
			if err := pause.For(ctx, backoff.Next()); err != nil {
				return err
			}
			continue
		}
		backoff.Reset()

		var due <-chan time.Time
		if r != nil {
			due = time.After(checkInterval)
		}
		select {
		case <-g.changed:
		case <-due:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (g *gatewayCerts) renew(ctx context.Context, onUpdate func()) error {
	key, public, err := regions.NewKey()
	if err != nil {
		return err
	}
	got, err := g.request(ctx, &api.GatewayCertificateRequest{NodeID: g.nodeID, PublicKey: public})
	if err != nil {
		return err
	}

	next := &gatewayCert{regions.Credentials{Key: key, Chain: got.Chain}, g.nodeID, got.Region, got.CA, time.Now()}
	g.current.Store(next)
	onUpdate()

	text, err := json.Marshal(next)
	if err == nil {
		err = atomicfile.Write(g.file, text, atomicfile.Options{})
	}
	if err != nil {
		// No condition: DiskFailing covers the data directory.
		g.log.Warn("cannot cache the gateway certificate on disk", "error", err)
	}
	return nil
}
