package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"runtime/pprof"
	"runtime/trace"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
)

func agentHandlers() handlers {
	return handlers{
		"agent.self":        respond(agentSelf),
		"agent.members":     respond(agentMembers),
		"agent.health":      agentHealth,
		"agent.monitor":     monitorAgent,
		"agent.pprof":       readProfile,
		"agent.join":        respond(joinAgents),
		"agent.leave":       withBody(leaveAgent),
		"agent.force-leave": respond(forceLeave),
		"status.leader":     respond(statusLeader),
		"status.peers":      respond(statusPeers),
		"region.list":       respond(listRegions),
		"openapi":           respond(readOpenAPI),
	}
}

// untilShutdown returns a request context that is also canceled when the server stops. The caller must call the cancel
// function.
func (c *call) untilShutdown() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(c.ctx)
	stop := context.AfterFunc(c.s.shutdownCtx, func() { cancel(errStopping()) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

func agentSelf(c *call) (*api.AgentSelf, error) {
	self := c.s.b.Cluster.Self()
	return &self, nil
}

func agentMembers(c *call) (*api.MembersResponse, error) {
	self := c.s.b.Cluster.Self()
	return &api.MembersResponse{
		ServerName: self.Name, ServerRegion: self.Region, ServerDC: self.Datacenter, Members: c.s.b.Cluster.Members(),
	}, nil
}

// agentHealth responds with 200, or with 503 and the same body if a role is unhealthy.
func agentHealth(c *call) error {
	p := parser{values: c.query}
	role := p.oneOf("type", "", "server", "client")
	if p.err != nil {
		return p.err
	}
	health := c.s.b.Cluster.Health()
	if role == "server" {
		health.Client = nil
	}
	if role == "client" {
		health.Server = nil
	}
	status := http.StatusOK
	for _, r := range []*api.RoleHealth{health.Server, health.Client} {
		if r != nil && !r.OK {
			status = http.StatusServiceUnavailable
		}
	}
	if role != "" && health.Server == nil && health.Client == nil {
		return api.NewError(api.CodeUnavailable, "", "this agent is not a %s", role)
	}
	data, err := json.Marshal(health)
	if err != nil {
		return err
	}
	c.w.Header().Set("Content-Type", "application/json")
	c.setHeaders(c.w.Header())
	c.w.WriteHeader(status)
	_, _ = c.w.Write(append(data, '\n')) // the client may have disconnected
	return nil
}

func statusLeader(c *call) (string, error) {
	_, addr, known := c.s.b.Cluster.Leader()
	if !known {
		return "", nil
	}
	return addr, nil
}

func statusPeers(c *call) ([]string, error) {
	peers := []string{}
	for _, p := range c.s.b.Cluster.RaftPeers() {
		peers = append(peers, p.Address)
	}
	slices.Sort(peers)
	return peers, nil
}

func leaveAgent(c *call, req *api.LeaveRequest) (*api.LeaveResponse, error) {
	if c.s.b.Tools == nil {
		return nil, errNoTools()
	}
	return c.s.b.Tools.Leave(c.ctx, req.Force)
}

func listRegions(c *call) ([]string, error) { return []string{c.s.self().Region}, nil }

// logLevels returns the valid log levels. The first is the default.
func logLevels() []string { return []string{"info", "trace", "debug", "warn", "error"} }

// monitorAgent streams the log of this agent.
func monitorAgent(c *call) error {
	p := parser{values: c.query}
	req := api.MonitorRequest{Level: p.oneOf("log_level", logLevels()...), JSON: p.flag("log_json"),
		Follow: p.flagOr("follow", true)}
	out := frameWriter{w: flushWriter{c.w}, plain: p.flagOr("plain", true)}
	if p.flag("log_include_location") {
		return api.NewError(api.CodeInvalid, "remove log_include_location",
			"log_include_location is not supported")
	}
	if p.err != nil {
		return p.err
	}
	if c.s.b.Tools == nil {
		return errNoTools()
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	h := c.w.Header()
	h.Set("Content-Type", out.contentType())
	h.Set("X-Content-Type-Options", "nosniff")
	c.setHeaders(h)
	if _, err := out.w.Write(nil); err != nil { // send the headers, so that the client knows that the stream is open
		return err
	}
	err := c.s.b.Tools.Monitor(ctx, req, writerFunc(func(line []byte) (int, error) {
		return len(line), out.emit(api.StreamFrame{Data: line})
	}))
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func errNoTools() *api.Error {
	return api.NewError(api.CodeUnavailable, "use another agent", "this agent does not support the operation")
}

func joinAgents(c *call) (*api.JoinAgentsResponse, error) {
	addrs := c.query["address"]
	if len(addrs) == 0 || len(addrs) > 64 || slices.Contains(addrs, "") {
		return nil, api.NewError(api.CodeInvalid, "add ?address=HOST:PORT, at most 64 times",
			"the address parameter is required")
	}
	if c.s.b.Tools == nil {
		return nil, errNoTools()
	}
	n, err := c.s.b.Tools.Join(c.ctx, addrs)
	if errors.Is(err, api.ErrInvalid) {
		return nil, err
	}
	if err != nil {
		return nil, api.NewError(api.CodeUnavailable,
			"check that an agent is running at that address and that it is the gossip address (port 4648)", "%s", err)
	}
	return &api.JoinAgentsResponse{NumJoined: n}, nil
}

func forceLeave(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	local := p.flag("local")
	if p.err != nil {
		return nil, p.err
	}
	name := c.query.Get("node")
	if name == "" {
		return nil, api.NewError(api.CodeInvalid, "add ?node= with a name or ID", "the node parameter is required")
	}
	if c.s.b.Tools == nil {
		return nil, errNoTools()
	}
	m, err := c.s.findMember(name, false)
	if local && errors.Is(err, api.ErrNotFound) {
		return &api.WriteResponse{RequestID: c.requestID}, nil // already removed
	}
	if err != nil {
		return nil, err
	}
	if m.Status == api.MemberAlive || m.Status == api.MemberSuspect {
		return nil, api.NewError(api.CodeConflict, "stop the agent first, or wait until gossip marks it as failed",
			"agent %s (%s) is %s", m.Name, m.ID, m.Status)
	}
	if err := c.s.b.Tools.ForceLeave(c.ctx, m.ID, local); err != nil {
		return nil, err
	}
	return &api.WriteResponse{RequestID: c.requestID}, nil
}

func hostStats(c *call) (*api.HostStats, error) {
	if c.s.b.Tools == nil {
		return nil, errNoTools()
	}
	since, err := c.since()
	if err != nil {
		return nil, err
	}
	stats, err := c.s.b.Tools.HostStats(c.ctx)
	if err == nil && !since.IsZero() && c.s.b.Inside != nil {
		stats.History, err = c.s.b.Inside.History("", since)
	}
	return stats, err
}

// profiles returns the names of the profiles under /v1/agent/pprof.
func profiles() []string {
	return []string{"profile", "trace", "goroutine", "heap", "allocs", "threadcreate", "block", "mutex"}
}

// readProfile sends a profile of the agent process. CPU profiles and traces run for ?seconds.
func readProfile(c *call) error {
	name := c.id()
	if !slices.Contains(profiles(), name) {
		return api.NewError(api.CodeNotFound, listing.DidYouMean(wording.Nearest(name, profiles())),
			"unknown profile %q; valid profiles are %s", name, quoted(profiles()))
	}
	p := parser{values: c.query}
	seconds := min(max(p.uint("seconds"), 1), uint64(api.MaxProfile/time.Second))
	debug := int(min(p.uint("debug"), 2))
	if p.err != nil {
		return p.err
	}
	h := c.w.Header()
	h.Set("Content-Type", "application/octet-stream")
	if debug > 0 {
		h.Set("Content-Type", "text/plain; charset=utf-8")
	}
	h.Set("X-Content-Type-Options", "nosniff")
	switch name {
	case "profile":
		return c.recordProfile(time.Duration(seconds)*time.Second, pprof.StartCPUProfile, pprof.StopCPUProfile)
	case "trace":
		return c.recordProfile(time.Duration(seconds)*time.Second, trace.Start, trace.Stop)
	}
	c.setHeaders(h)
	return pprof.Lookup(name).WriteTo(c.w, debug)
}

// recordProfile streams a profile that is recorded for the duration d. Only one can run at a time.
func (c *call) recordProfile(d time.Duration, start func(io.Writer) error, stop func()) error {
	c.setHeaders(c.w.Header())
	if err := start(flushWriter{c.w}); err != nil {
		return api.NewError(api.CodeBusy, "try again later", "another profile is running: %s", err)
	}
	_ = pause.For(c.ctx, d)
	stop()
	if !c.w.started() {
		c.w.WriteHeader(http.StatusOK)
	}
	return nil
}
