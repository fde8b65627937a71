package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/drover-io/drover/api"
)

func logHandlers() handlers {
	return handlers{
		"job.logs":           readJobLogs,
		"node-protocol.logs": readNodeLogs,
	}
}

// maxUnsent bounds the bytes of lines that wait to be sent together.
const maxUnsent = 32 << 10

// logLines sends lines of logs, several at a time.
type logLines struct {
	w     flushing
	wait  bytes.Buffer
	plain bool // as text, for people: time, name and line
}

// lines begins an answer of lines. Its headers go out at once, so that the reader sees that it follows.
func (c *call) lines(plain bool) (*logLines, error) {
	h := c.w.Header()
	h.Set("Content-Type", api.MediaLines)
	if plain {
		h.Set("Content-Type", "text/plain; charset=utf-8")
	}
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	c.mark(h)
	c.w.WriteHeader(http.StatusOK)
	l := &logLines{w: flushing{c.w}, plain: plain}
	_, err := l.w.Write(nil)
	return l, err
}

func (l *logLines) add(line api.LogLine) error {
	if l.plain {
		l.text(line)
	} else if err := json.NewEncoder(&l.wait).Encode(line); err != nil {
		return err
	}
	if l.wait.Len() >= maxUnsent {
		return l.send()
	}
	return nil
}

func (l *logLines) text(line api.LogLine) {
	switch {
	case line.Note != "":
		fmt.Fprintf(&l.wait, "(%s)\n", line.Note)
	case line.Alloc != "":
		at := time.Unix(0, line.Time).UTC().Format(time.RFC3339)
		fmt.Fprintf(&l.wait, "%s %s %s\n", at, line.Name, line.Line)
	}
}

func (l *logLines) send() error {
	if l.wait.Len() == 0 {
		return nil
	}
	defer l.wait.Reset()
	_, err := l.w.Write(l.wait.Bytes())
	return err
}

// readNodeLogs sends what allocations on this node write.
func readNodeLogs(c *call) error {
	body, err := io.ReadAll(c.in)
	if err != nil {
		return c.bodyError(err)
	}
	req := new(api.JobLogsRequest)
	if err := decodeLenient(body, req); err != nil {
		return err
	}
	if c.s.b.Owner == nil {
		return api.NewError(api.CodeNotFound, "", "this agent does not run allocations")
	}
	if _, err := req.Matcher(); err != nil {
		return err
	}
	ctx, cancel := c.untilClosing()
	defer cancel()
	out, err := c.lines(false)
	if err != nil {
		return err
	}
	return c.cutShort(ctx, c.s.b.Owner.JobLogs(ctx, req, func(lines []api.LogLine) error {
		for _, line := range lines {
			if err := out.add(line); err != nil {
				return err
			}
		}
		return out.send()
	}))
}

// cutShort is the error of a stream that has ended with err: none when its reader has gone, and why it is not whole
// when this agent stops.
func (c *call) cutShort(ctx context.Context, err error) error {
	switch {
	case c.ctx.Err() != nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}

// readJobLogs sends what the allocations of a job write.
func readJobLogs(c *call) error {
	p := parser{values: c.query}
	plain := p.flag("plain")
	req := &api.JobLogsRequest{
		LogsRequest: p.logs(), Namespace: c.opts.namespace, JobID: c.id(), Group: c.query.Get("group"),
		Allocs: c.query["alloc"], All: p.flag("all"), Match: c.query["match"],
	}
	if p.err != nil {
		return p.err
	}
	if !c.query.Has("type") {
		req.Type = "" // both
	}
	if _, err := req.Matcher(); err != nil {
		return err
	}
	if c.s.b.State.Snapshot().Job(req.Namespace, req.JobID) == nil {
		return noJob(req.Namespace, req.JobID)
	}
	ctx, cancel := c.untilClosing()
	defer cancel()
	out, err := c.lines(plain)
	if err != nil {
		return err
	}
	j := &jobLogs{
		req: req, state: c.s.b.State, nodes: c.s.nodes, out: out, known: map[string]logName{}, seen: map[stream]int64{},
		silent: map[string]bool{}, news: make(chan logNews, maxNews),
	}
	return c.cutShort(ctx, j.run(ctx))
}
