package server

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func allocHandlers() handlers {
	return handlers{
		"alloc.list":    read(listAllocs, watchAllocs),
		"alloc.read":    read(readAlloc, watchAlloc),
		"alloc.why":     read(explainAlloc, nil),
		"alloc.stop":    answer(stopAlloc),
		"alloc.restart": take(restartAlloc),
		"alloc.signal":  take(signalAlloc),
		"alloc.logs":    readLogs,
	}
}

func (c *call) hasPrefix(a *state.Alloc) bool { return strings.HasPrefix(a.ID, c.opts.prefix) }

func (c *call) inNamespace(a *state.Alloc) bool {
	return (c.opts.namespace == api.AllNamespaces || a.Namespace == c.opts.namespace) && c.seesAlloc(a)
}

func listAllocs(c *call, snap *state.Snapshot) ([]api.AllocListItem, error) {
	all := snap.AllocsByPrefix(c.opts.prefix)
	if from, err := url.PathUnescape(c.opts.nextToken); err == nil && !c.opts.reverse {
		// Begin at the token instead of skipping to it.
		all = snap.AllocsByPrefixFrom(c.opts.prefix, from)
	}
	rows := filtered(all, c.inNamespace)
	return page(c, rows, allocKeyOf, c.allocItem(snap))
}

func readAlloc(c *call, snap *state.Snapshot) (*api.AllocView, error) {
	a := snap.Alloc(c.id())
	if a == nil {
		return nil, noAlloc(c.id())
	}
	v := allocView(snap, a)
	v.TaskResources = taskResources(snap, a)
	return v, nil
}

func stopAlloc(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	rush := p.flag("no_shutdown_delay")
	if p.err != nil {
		return nil, p.err
	}
	return c.written(state.StopAlloc{RequestID: c.requestID, AllocID: c.id(), Time: c.s.b.Now(),
		NoShutdownDelay: rush && c.knowsShutdownDelay()})
}

// knowsShutdownDelay reports whether anything can have a shutdown_delay. Before, there is nothing to skip, and Nomad's
// clients may ask for it all the same.
func (c *call) knowsShutdownDelay() bool { return c.s.b.State.Snapshot().Level() >= 3 }

func restartAlloc(c *call, req *api.RestartRequest) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	noDelay := p.flag("no_shutdown_delay")
	if p.err != nil {
		return nil, p.err
	}
	if req.Queue < 0 || req.Queue > api.MaxRestartQueue {
		return nil, api.NewError(api.CodeInvalid, "give a duration in nanoseconds, or leave it out to restart now",
			"Queue must be 0 to %s, is %s", api.MaxRestartQueue, req.Queue)
	}
	var err error
	if r, ok := c.s.b.Owner.(Restarter); ok {
		err = r.RestartWith(c.ctx, c.id(), *req, noDelay)
	} else {
		err = c.s.b.Owner.Restart(c.ctx, c.id(), req.TaskName)
	}
	if err != nil {
		return nil, err
	}
	return &api.WriteResponse{RequestID: c.requestID}, nil
}

// since accepts a time or a duration before now.
func (p *parser) since(req *api.LogsRequest) {
	v := p.values.Get("since")
	if v == "" {
		return
	}
	at, err := time.Parse(time.RFC3339Nano, v)
	if err == nil {
		req.Since = at
		return
	}
	if req.Ago, err = time.ParseDuration(v); err != nil || req.Ago < 0 {
		p.fail("since", `a duration such as "5m", or a time such as "2026-01-02T15:04:05Z"`)
	}
}

// logs reads what the routes of logs have in common.
func (p *parser) logs() api.LogsRequest {
	req := api.LogsRequest{
		Task: p.values.Get("task"), Type: p.oneOf("type", api.LogStdout, api.LogStderr),
		Origin: p.oneOf("origin", api.LogFromStart, api.LogFromEnd), Offset: int64(min(p.uint("offset"), 1<<62)),
		Tail: int(min(p.uint("tail"), 1<<30)), Follow: p.flag("follow"), Previous: p.flag("previous"),
	}
	p.since(&req)
	return req
}

// readLogs streams a task's log, as plain text unless plain=false asks for frames.
func readLogs(c *call) error {
	p := parser{values: c.query}
	req := p.logs()
	req.AllocID = c.id()
	out := pieces{w: flushing{c.w}, plain: p.flagOr("plain", true)}
	if p.err != nil {
		return p.err
	}
	ctx, cancel := c.untilClosing()
	defer cancel()
	h := c.w.Header()
	h.Set("Content-Type", out.contentType())
	h.Set("X-Content-Type-Options", "nosniff")
	c.mark(h)
	emit := func(offset int64, data []byte) error {
		if len(data) == 0 { // the reader is to see that it follows
			_, err := out.w.Write(nil)
			return err
		}
		return out.emit(api.StreamFrame{Offset: offset + int64(len(data)), Data: data, File: req.Type})
	}
	if err := c.s.b.Owner.Logs(ctx, req, emit); err != nil && !c.w.began() {
		return err
	} else if err != nil {
		return c.cutShort(ctx, err) // the reader must not take the end of the stream for that of the task
	}
	if !c.w.began() {
		c.w.WriteHeader(http.StatusOK) // no output yet
	}
	return nil
}

// clusterNow is the time of an explanation. A follower's clock may be behind the newest row.
func (c *call) clusterNow(snap *state.Snapshot) int64 { return max(snap.LatestTime(), c.s.b.Now()) }

func explainAlloc(c *call, snap *state.Snapshot) (*state.AllocExplanation, error) {
	e := c.s.b.Decider.ExplainAlloc(snap, c.id(), c.clusterNow(snap))
	if e == nil {
		return nil, noAlloc(c.id())
	}
	e.PlacedAt, e.EvaluatedAt = snap.Date(e.PlacedAt), snap.Date(e.EvaluatedAt)
	return e, nil
}
