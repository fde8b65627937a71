package edge

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/network/proxy"
)

// status is how a node's edge does. Process.mu guards it.
type status struct {
	open       []string // sockets that the agent has
	names, web string   // why others could not be opened, for names and for requests
	shared     bool     // names is set because another agent on this machine has the DNS address
	fails      string   // why there is no edge
	slow       string   // why the edge, which is running, may not be serving
	said       said     // by the edge, last
	told       int      // how often the edge was told something

	listens bool          // questions reach an edge, now or once it is started again
	decided chan struct{} // closed when listens says something
	moved   chan struct{} // closed when open or said has changed
}

// namesProblem says why names do not resolve.
func (s *status) namesProblem() string { return cmp.Or(s.names, s.slow, s.fails, s.said.Trouble) }

// webProblem says why requests from outside are not answered.
func (s *status) webProblem(routed bool) string {
	if !routed {
		return ""
	}
	return cmp.Or(s.web, s.slow, s.fails, s.said.Web)
}

// settle changes the status, and tells who waits for it and who reads the log.
func (p *Process) settle(change func(*status)) {
	p.mu.Lock()
	s, routed := &p.status, p.view.routed()
	names, web := s.namesProblem(), s.webProblem(routed)
	change(s)
	s.listens = !slices.ContainsFunc(p.cfg.names(), func(d door) bool { return !slices.Contains(s.open, d.String()) })
	// A slow edge of an earlier agent has the sockets, and has not handed them over yet.
	s.listens = s.listens || s.slow != "" && s.names == ""
	select {
	case <-s.decided:
	default:
		close(s.decided)
	}
	close(s.moved)
	s.moved = make(chan struct{})
	namesNow, webNow := s.namesProblem(), s.webProblem(routed)
	p.mu.Unlock()
	if (namesNow != names || webNow != web) && p.cfg.Changed != nil {
		p.cfg.Changed()
	}
	if namesNow != names && namesNow != "" {
		// A client can make this alternate with each query.
		p.warnings.Write(p.cfg.Log, hclog.Warn, "names do not resolve on this node as they should", "reason", namesNow)
	}
	if webNow != web && webNow != "" {
		p.cfg.Log.Warn("requests from outside are not answered on this node as they should", "reason", webNow)
	}
}

// heard takes over what the edge says. A door that it has let go may be wanted again.
func (p *Process) heard(said said) {
	p.mu.Lock()
	less := len(said.Doors) < len(p.status.said.Doors)
	before := p.status.said.Panics
	p.mu.Unlock()
	for handler, count := range said.Panics {
		if count > before[handler] {
			p.warnings.Write(p.cfg.Log, hclog.Error, "drover edge recovered from a panic", "handler", handler,
				"count", count, "log", p.logFile())
		}
	}
	if less {
		p.wake()
	}
	p.settle(func(s *status) {
		if said.Counts == nil {
			said.Counts = s.said.Counts
		}
		s.said, s.fails = said, ""
	})
}

// lets reports whether the edge still has a door that the agent has closed.
func (p *Process) lets(d door) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.status.said.Doors, d.String())
}

// next numbers what the edge is told.
func (p *Process) next() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.told++
	return p.status.told
}

// fail notes why there is no edge.
func (p *Process) fail(err error) {
	p.settle(func(s *status) { s.said.Doors, s.said.Heard, s.fails = nil, s.told, err.Error() })
}

// Problem says why names do not resolve on this node, or not all; "" when they do.
func (p *Process) Problem() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.namesProblem()
}

// Fault returns why service names do not resolve on this node although they should, or "". Unlike Problem, it leaves
// out the machine's upstream resolvers, and a machine that runs several agents.
func (p *Process) Fault() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status.shared {
		return ""
	}
	return cmp.Or(p.status.names, p.status.slow, p.status.fails)
}

// WebProblem says why this node does not answer requests from outside, or not all; "" when it does, or there is no
// route for any.
func (p *Process) WebProblem() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.webProblem(p.view.routed())
}

// Counts are the requests since the edge began, by service.
func (p *Process) Counts() []proxy.Count {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.said.Counts
}

// Panics returns how many panics the edge has recovered from since it started, by handler.
func (p *Process) Panics() map[string]uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.said.Panics
}

// RejectedConns returns how many connections the edge has closed because their client had too many, by listener.
func (p *Process) RejectedConns() map[string]uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.said.Rejected
}

// Await returns once Answers says something, which is soon after the first Tell.
func (p *Process) Await(ctx context.Context) error {
	select {
	case <-p.status.decided:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Answers reports whether names are answered on this node. An edge that is just being started again answers.
func (p *Process) Answers() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.listens
}

// Free returns once a port that a View says is taken can be opened by others.
func (p *Process) Free(ctx context.Context, port int) error {
	if port != httpPort && port != httpsPort {
		return nil // however slow the edge is
	}
	for {
		p.mu.Lock()
		d, moved := p.cfg.web(port).String(), p.status.moved
		free := !slices.Contains(p.status.open, d) && !slices.Contains(p.status.said.Doors, d) &&
			p.status.said.Heard == p.status.told
		p.mu.Unlock()
		if free {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
