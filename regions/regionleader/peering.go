package regionleader

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

const (
	exportsPath = "/v1/region/exports"
	// pollWait is how long a server waits for a change. It is short, so that a dead server is noticed soon.
	pollWait = 5 * time.Second
	// connectTimeout limits a dial with its handshake, and the transfer of a request or a response.
	connectTimeout = 3 * time.Second

	maxResponseBytes = 1 << 20
	maxHeaderBytes   = 8 << 10
)

// Config holds the dependencies of a Service.
type Config struct {
	NodeID string
	Store  *state.Store
	// Table returns this server's network table, and a channel that is closed when it changes.
	Table func() (*state.NetTable, <-chan struct{})
	// Current reports whether this server is in contact with the leader.
	Current func() bool
	// Servers returns the peer addresses of the cluster's servers.
	Servers func() []string
	// Dial opens an unencrypted connection.
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Logger hclog.Logger
}

// Service is a server's part in peering. It is safe for concurrent use.
type Service struct {
	cfg   Config
	conns limit.Counter[string] // by region
}

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// ServerAddresses returns the addresses at which other regions reach this cluster's servers.
func (s *Service) ServerAddresses() []string { return s.cfg.Servers() }

// exports is all that a region tells a peer.
type exports struct {
	Region  string
	Servers []string

	Authority []byte   // the current CA certificate
	Links     [][]byte `json:",omitempty"` // see state.Keyring.Links
	Revoked   []uint64 `json:",omitempty"` // see state.PeerContact.Revoked

	Gateways []netip.Addr      `json:",omitempty"`
	Ready    []state.ReadyPort `json:",omitempty"` // the ports exported to that peer that are ready or can wake
}

func trustOf(p *state.Peer) regions.Peer {
	return regions.Peer{Name: p.Name, Authorities: p.Authorities, Revoked: p.Revoked}
}
