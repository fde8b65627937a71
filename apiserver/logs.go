package apiserver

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

		"node-protocol.logs.store":   respond(storeLogs),
		"node-protocol.logs.copies":  withPeerBody(readLogCopies),
		"node-protocol.logs.deleted": withPeerBody(listDeletedLogs),
		"node-protocol.purged":       withPeerBody(checkPurged),
	}
}

// maxNodeLogs limits the streams that a node sends to the servers that merge logs.
const maxNodeLogs = 2048

// maxUnsent limits the bytes that are buffered before a flush.
const maxUnsent = 32 << 10

// logWriter sends log lines in batches.
type logWriter struct {
	w     flushWriter
	buf   bytes.Buffer
	plain bool // write the time, name and line as text instead of JSON
}

// startLogStream starts a response of log lines. It sends the headers immediately, so that the client knows that the
// stream is open.
func (c *call) startLogStream(plain bool) (*logWriter, error) {
	h := c.w.Header()
	h.Set("Content-Type", api.MediaLines)
	if plain {
		h.Set("Content-Type", "text/plain; charset=utf-8")
	}
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	c.setHeaders(h)
	c.w.WriteHeader(http.StatusOK)
	l := &logWriter{w: flushWriter{c.w}, plain: plain}
	_, err := l.w.Write(nil)
	return l, err
}

func (l *logWriter) add(line api.LogLine) error {
	if l.plain {
		l.text(line)
	} else if err := json.NewEncoder(&l.buf).Encode(line); err != nil {
		return err
	}
	if l.buf.Len() >= maxUnsent {
		return l.flush()
	}
	return nil
}

func (l *logWriter) text(line api.LogLine) {
	switch {
	case line.Note != "":
		fmt.Fprintf(&l.buf, "(%s)\n", line.Note)
	case line.Alloc != "":
		at := time.Unix(0, line.Time).UTC().Format(time.RFC3339)
		fmt.Fprintf(&l.buf, "%s %s %s\n", at, line.Name, line.Line)
	}
}

func (l *logWriter) flush() error {
	if l.buf.Len() == 0 {
		return nil
	}
	defer l.buf.Reset()
	_, err := l.w.Write(l.buf.Bytes())
	return err
}

// readNodeLogs streams the logs of allocations on this node.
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
	c.sender = sender{client: "a reader", team: req.Namespace} // one merged log may open many streams
	if err := c.takeNodeSlot(&c.s.nodeLogs, "merged logs from one node"); err != nil {
		return err
	}
	if _, err := req.Matcher(); err != nil {
		return err
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	out, err := c.startLogStream(false)
	if err != nil {
		return err
	}
	return c.streamError(ctx, c.s.b.Owner.JobLogs(ctx, req, func(lines []api.LogLine) error {
		for _, line := range lines {
			if err := out.add(line); err != nil {
				return err
			}
		}
		return out.flush()
	}))
}

// streamError returns the error to report for a stream that stopped with err: nil if the client disconnected, and the
// shutdown error if this agent is stopping.
func (c *call) streamError(ctx context.Context, err error) error {
	switch {
	case c.ctx.Err() != nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}

// readJobLogs streams the merged logs of a job's allocations.
func readJobLogs(c *call) error {
	p := parser{values: c.query}
	plain := p.flag("plain")
	req := &api.JobLogsRequest{
		LogsRequest: p.logs(), Namespace: c.opts.namespace, JobID: c.id(), Group: c.query.Get("group"),
		Allocs: c.query["alloc"], All: p.flag("all"), Match: c.query["match"], After: p.uint("changed_after"),
	}
	snap, with := c.s.b.State.Snapshot(), c.query["with"]
	scope := logScope{req.Namespace, append([]string{req.JobID}, with...), p.flag("recent"), snap.Index()}
	if p.err != nil {
		return p.err
	}
	if len(with) > maxLogJobs {
		return api.NewError(api.CodeInvalid, "", "with names %d jobs, the limit is %d", len(with), maxLogJobs)
	}
	if !c.query.Has("type") {
		req.Type = "" // both stdout and stderr
	}
	if _, err := req.Matcher(); err != nil {
		return err
	}
	for _, id := range scope.ids {
		if snap.Job(req.Namespace, id) == nil {
			return errJobNotFound(req.Namespace, id)
		}
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	out, err := c.startLogStream(plain)
	if err != nil {
		return err
	}
	j := &jobLogs{
		call: c, req: req, scope: scope, state: c.s.b.State, nodes: c.s.nodes, out: out, known: map[string]logName{},
		offsets:     map[stream]int64{},
		unreachable: map[string]bool{}, events: make(chan logEvent, maxPendingLogEvents),
	}
	return c.streamError(ctx, j.run(ctx))
}
