package edge

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/state"
)

// trafficReport is the edge's response to an update that requests its traffic counters.
type trafficReport struct {
	Services []proxy.Traffic
}

// Traffic fetches the current traffic counters of each service from the edge. It returns none if this node does not
// serve ingress requests. The edge first pauses the given services; see proxy.Proxy.Pause.
func (p *Process) Traffic(ctx context.Context, pause ...state.ServiceKey) ([]proxy.Traffic, error) {
	p.mu.Lock()
	serves := p.view.hasRoutes() && slices.ContainsFunc(p.status.open, func(open string) bool {
		return !slices.ContainsFunc(p.cfg.dnsAddrs(), func(dns listenAddr) bool { return dns.String() == open })
	})
	previous := p.status.child.Traffic
	p.wantTraffic, p.pause = serves, pause
	p.mu.Unlock()
	if !serves {
		return nil, nil
	}
	p.wake()
	for {
		p.mu.Lock()
		latest, changed := p.status.child.Traffic, p.status.changed
		p.mu.Unlock()
		if latest != previous {
			return latest.Services, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("drover edge does not report its requests: %w", ctx.Err())
		}
	}
}

// viewToSend returns the View for the next update, which takes over a pending request for the traffic counters.
func (p *Process) viewToSend() View {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := *p.view
	v.wantTraffic, p.wantTraffic = p.wantTraffic, false
	v.pause, p.pause = p.pause, nil
	v.refusals, p.refusals = p.refusals, nil
	return v
}
