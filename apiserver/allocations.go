package apiserver

import (
	"fmt"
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
		"alloc.stop":    respond(stopAlloc),
		"alloc.restart": withBody(restartAlloc),
		"alloc.signal":  withBody(signalAlloc),
		"alloc.logs":    readLogs,
	}
}

func (c *call) hasPrefix(a *state.Alloc) bool { return strings.HasPrefix(a.ID, c.opts.prefix) }

func (c *call) inNamespace(a *state.Alloc) bool {
	return (c.opts.namespace == api.AllNamespaces || a.Namespace == c.opts.namespace) && c.canSeeAlloc(a)
}

func listAllocs(c *call, snap *state.Snapshot) ([]api.AllocListItem, error) {
	all := snap.AllocsByPrefix(c.opts.prefix)
	if from, err := url.PathUnescape(c.opts.nextToken); err == nil && !c.opts.reverse {
		// Seek to the token instead of scanning up to it.
		all = snap.AllocsByPrefixFrom(c.opts.prefix, from)
	}
	rows := filtered(all, c.inNamespace)
	return page(c, rows, allocKeyOf, c.allocItem(snap))
}

func readAlloc(c *call, snap *state.Snapshot) (*api.AllocView, error) {
	a := snap.Alloc(c.id())
	if a == nil {
		return nil, errAllocNotFound(c.id())
	}
	v := allocView(snap, c.grant.visibleAlloc(a))
	v.TaskResources = taskResources(snap, a)
	return v, nil
}

func stopAlloc(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	noDelay, prepare := p.flag("no_shutdown_delay"), p.flag("prepare_first")
	if p.err != nil {
		return nil, p.err
	}
	if err := c.checkStopKeepsData(c.id()); err != nil {
		return nil, err
	}
	return c.commit(state.StopAlloc{RequestID: c.requestID, AllocID: c.id(), Time: c.s.b.Now(),
		NoShutdownDelay: noDelay, PrepareFirst: prepare})
}

func restartAlloc(c *call, req *api.RestartRequest) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	noDelay := p.flag("no_shutdown_delay")
	if p.err != nil {
		return nil, p.err
	}
	if req.Queue < 0 || req.Queue > api.MaxRestartQueue {
		return nil, api.NewError(api.CodeInvalid,
			"specify a duration in nanoseconds, or omit it to restart immediately",
			"Queue must be between 0 and %s, got %s", api.MaxRestartQueue, req.Queue)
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

// since parses the since parameter, which is a time or a duration before now.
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

// logs parses the parameters that all log routes share.
func (p *parser) logs() api.LogsRequest {
	req := api.LogsRequest{
		Task: p.values.Get("task"), Type: p.oneOf("type", api.LogStdout, api.LogStderr),
		Origin: p.oneOf("origin", api.LogFromStart, api.LogFromEnd), Offset: int64(min(p.uint("offset"), 1<<62)),
		Tail: int(min(p.uint("tail"), 1<<30)), Follow: p.flag("follow"), Previous: p.flag("previous"),
	}
	p.since(&req)
	return req
}

// readLogs streams a task's log as plain text, or as frames if plain=false.
func readLogs(c *call) error {
	p := parser{values: c.query}
	req := p.logs()
	req.AllocID = c.id()
	out := frameWriter{w: flushWriter{c.w}, plain: p.flagOr("plain", true)}
	if p.err != nil {
		return p.err
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	h := c.w.Header()
	h.Set("Content-Type", out.contentType())
	h.Set("X-Content-Type-Options", "nosniff")
	c.setHeaders(h)
	if c.outage != "" {
		return readLogCopy(c, req, out.plain)
	}

	if owner, ok := c.s.b.Owner.(gapReporter); ok {
		for _, note := range owner.LogGaps(req) {
			if err := out.emit(gapFrame(note, req.Type)); err != nil {
				return c.streamError(ctx, err)
			}
		}
	}

	if err := c.s.b.Owner.Logs(ctx, req, logEmitter(out, req.Type)); err != nil && !c.w.started() {
		return err
	} else if err != nil {
		return c.streamError(ctx, err) // the client must not mistake the end of the stream for the task's exit
	}
	if !c.w.started() {
		c.w.WriteHeader(http.StatusOK) // no output yet
	}
	return nil
}

// gapReporter is an Owner that knows which output is missing from a log.
type gapReporter interface {
	LogGaps(req api.LogsRequest) []string
}

// gapFrame marks a gap in a node's log. Unlike the notes of a server's copy, it names its stream. Plain text omits it.
func gapFrame(note, stream string) api.StreamFrame { return api.StreamFrame{Note: note, File: stream} }

// logEmitter returns a function that sends the chunks of a log, and marks the gaps between them.
func logEmitter(out frameWriter, stream string) func(offset int64, data []byte) error {
	var next int64
	return func(offset int64, data []byte) error {
		if next > 0 && offset > next {
			note := fmt.Sprintf("%d bytes of %s are missing: the log was trimmed or truncated", offset-next, stream)
			if err := out.emit(gapFrame(note, stream)); err != nil {
				return err
			}
		}
		next = offset + int64(len(data))

		if len(data) == 0 { // send the headers, so that the client knows that the stream is open
			_, err := out.w.Write(nil)
			return err
		}
		return out.emit(api.StreamFrame{Offset: next, Data: data, File: stream})
	}
}

// clusterNow returns the current time for computed views. A follower's clock may be behind the newest row.
func (c *call) clusterNow(snap *state.Snapshot) int64 { return max(snap.LatestTime(), c.s.b.Now()) }

func explainAlloc(c *call, snap *state.Snapshot) (*state.AllocExplanation, error) {
	e := c.s.b.Decider.ExplainAlloc(snap, c.id(), c.clusterNow(snap))
	if e == nil {
		return nil, errAllocNotFound(c.id())
	}
	e.PlacedAt, e.EvaluatedAt = snap.Date(e.PlacedAt), snap.Date(e.EvaluatedAt)
	return e, nil
}
