package gossip

import (
	"context"
	"fmt"
	"log"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// netTransport wraps memberlist's transport so that Close cancels its dials.
type netTransport struct {
	*memberlist.NetTransport
	ctx context.Context
}

// portTries is the number of attempts to find a port that is free for both UDP and TCP.
const portTries = 10

func openNet(ctx context.Context, cfg Config, logger *log.Logger) (*netTransport, error) {
	tries := 1
	if cfg.BindPort == 0 {
		tries = portTries
	}
	var err error
	for range tries {
		var nt *memberlist.NetTransport
		nt, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{cfg.BindAddr},
			BindPort: cfg.BindPort, Logger: logger})
		if err == nil {
			return &netTransport{nt, ctx}, nil
		}
	}
	return nil, fmt.Errorf("listen for gossip on %s port %d: %w; another agent may be running on this host",
		cfg.BindAddr,
		cfg.BindPort, err)
}

// DialTimeout connects to a member.
func (t *netTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	d := net.Dialer{Timeout: timeout}
	return d.DialContext(t.ctx, "tcp", addr)
}

// DialAddressTimeout connects to a member.
func (t *netTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, timeout)
}
