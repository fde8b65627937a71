package edge

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/state"
)

// status is the agent's view of the edge's health. It is guarded by Process.mu.
type status struct {
	open               []string    // the sockets that the agent has open
	dnsErr, ingressErr string      // why a DNS or ingress socket could not be opened
	otherAgent         bool        // dnsErr is set because another agent on this machine has the DNS address
	failure            string      // why no edge is running
	slow               string      // why the running edge may not be serving
	child              childStatus // the last status that the edge sent
	seq                int         // the sequence number of the last update

	gatewayErr, failoverErr string // why a socket for traffic between regions is not open

	reserved []hostports.Reservation // replaced, never modified

	listening   bool          // DNS queries reach an edge, now or after its restart
	initialized chan struct{} // closed once listening is valid
	changed     chan struct{} // closed and replaced on every change
	counted     time.Time     // when child.Counts was reported
}

// addIngressErr adds a reason, which may be empty, to ingressErr.
func (s *status) addIngressErr(reason string) {
	if s.ingressErr != "" && reason != "" {
		s.ingressErr += "; "
	}
	s.ingressErr += reason
}

// dnsProblem returns why names do not resolve, or "".
func (s *status) dnsProblem() string { return cmp.Or(s.dnsErr, s.slow, s.failure, s.child.Trouble) }

// ingressProblem returns why ingress requests are not served, or "".
func (s *status) ingressProblem(hasRoutes bool) string {
	if !hasRoutes {
		return ""
	}
	return cmp.Or(s.ingressErr, s.slow, s.failure, s.child.Web)
}

// updateStatus applies a change to the status, wakes the goroutines that wait for it, and logs new problems.
func (p *Process) updateStatus(change func(*status)) {
	p.mu.Lock()
	s, hasRoutes := &p.status, p.view.hasRoutes()
	oldDNS, oldIngress := s.dnsProblem(), s.ingressProblem(hasRoutes)
	oldReserved := s.reserved
	change(s)
	s.listening = !slices.ContainsFunc(p.cfg.dnsAddrs(), func(addr listenAddr) bool {
		return !slices.Contains(s.open, addr.String())
	})
	// A slow edge of an earlier agent has the sockets, but has not handed them over yet.
	s.listening = s.listening || s.slow != "" && s.dnsErr == ""
	select {
	case <-s.initialized:
	default:
		close(s.initialized)
	}
	close(s.changed)
	s.changed = make(chan struct{})
	newDNS, newIngress := s.dnsProblem(), s.ingressProblem(hasRoutes)
	changed := newDNS != oldDNS || newIngress != oldIngress || !slices.Equal(s.reserved, oldReserved)
	p.mu.Unlock()
	if changed && p.cfg.Changed != nil {
		p.cfg.Changed()
	}
	if newDNS != oldDNS && newDNS != "" {
		// Rate-limited, because a client can make the problem come and go with each query.
		p.warnings.Write(p.cfg.Log, hclog.Warn, "DNS is not working properly on this node", "reason", newDNS)
	}
	if newIngress != oldIngress && newIngress != "" {
		p.cfg.Log.Warn("the ingress is not working properly on this node", "reason", newIngress)
	}
}

// handleChildStatus records a status from the edge. If the edge has released a socket, it wakes Run, which may need to
// reopen it.
func (p *Process) handleChildStatus(latest childStatus) {
	p.mu.Lock()
	released := len(latest.Doors) < len(p.status.child.Doors)
	before := p.status.child.Panics
	p.mu.Unlock()
	for handler, count := range latest.Panics {
		if count > before[handler] {
			p.warnings.Write(p.cfg.Log, hclog.Error, "drover edge recovered from a panic", "handler", handler,
				"count", count, "log", p.logFile())
		}
	}
	if released {
		p.wake()
	}
	p.updateStatus(func(s *status) {
		if latest.Counts != nil || s.child.Counts == nil {
			s.counted = time.Now()
		}
		if latest.Counts == nil {
			latest.Counts = s.child.Counts
		}
		latest.Traffic = cmp.Or(latest.Traffic, s.child.Traffic)
		s.child, s.failure = latest, ""
	})
}

// childHolds reports whether the edge still has a socket open.
func (p *Process) childHolds(addr listenAddr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.status.child.Doors, addr.String())
}

// nextSeq returns the sequence number for the next update.
func (p *Process) nextSeq() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.seq++
	return p.status.seq
}

// recordFailure records why no edge is running.
func (p *Process) recordFailure(err error) {
	p.updateStatus(func(s *status) {
		s.child.Doors, s.child.Waiting = nil, nil
		s.child.Heard, s.failure = s.seq, err.Error()
	})
}

// Problem returns why some or all names do not resolve on this node, or "" if they do.
func (p *Process) Problem() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.dnsProblem()
}

// Fault returns why service names do not resolve on this node although they should, or "". Unlike Problem, it ignores
// failures of the upstream resolvers and conflicts with another agent on the same machine.
func (p *Process) Fault() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status.otherAgent {
		return ""
	}
	return cmp.Or(p.status.dnsErr, p.status.slow, p.status.failure)
}

// WebProblem returns why this node does not serve some or all ingress requests. It returns "" if the node serves them
// or no route exists.
func (p *Process) WebProblem() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.ingressProblem(p.view.hasRoutes())
}

// Counts returns the request metrics of each service since the edge started.
func (p *Process) Counts() []proxy.Count {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.child.Counts
}

// TimedCounts is like Counts, and also returns when the edge reported them, or the zero time if it has not yet.
func (p *Process) TimedCounts() ([]proxy.Count, time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.child.Counts, p.status.counted
}

// Panics returns how many panics the edge has recovered from since it started, by handler.
func (p *Process) Panics() map[string]uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.child.Panics
}

// RejectedConns returns how many connections the edge has closed because their client had too many, by listener.
func (p *Process) RejectedConns() map[string]uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.child.Rejected
}

// Await blocks until the result of Answers is valid, which is shortly after the first call of Tell.
func (p *Process) Await(ctx context.Context) error {
	select {
	case <-p.status.initialized:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Answers reports whether this node serves DNS. An edge that is being restarted counts as serving.
func (p *Process) Answers() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.listening
}

// Free blocks until a port in View.Taken has been released, so that an allocation can listen on it.
func (p *Process) Free(ctx context.Context, port int) error {
	tcp := p.cfg.ingressAddr(port)
	names := []string{tcp.String(), listenAddr{"udp", tcp.addr}.String()}
	if port == state.DefaultGatewayPort {
		names = append(names, p.cfg.gatewayAddr().String(), p.cfg.failoverAddr().String())
	}
	hasPort := func(addr string) bool { return slices.Contains(names, addr) }
	for {
		p.mu.Lock()
		changed := p.status.changed
		free := !slices.ContainsFunc(p.status.open, hasPort) && !slices.ContainsFunc(p.status.child.Doors, hasPort)
		if port == httpPort || port == httpsPort { // other ports do not wait for the edge, which may be slow
			free = free && p.status.child.Heard == p.status.seq
		}
		p.mu.Unlock()
		if free {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// AccessLogProblem returns why the edge cannot write the access log, or "".
func (p *Process) AccessLogProblem() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.child.AccessLog
}

// LimitsReached returns an error for each resource that the edge has recently refused to a client or a namespace.
func (p *Process) LimitsReached() map[string]error {
	p.mu.Lock()
	defer p.mu.Unlock()

	all := map[string]error{}
	for resource, message := range p.status.child.Limits {
		all[resource] = errors.New(message)
	}
	return all
}
