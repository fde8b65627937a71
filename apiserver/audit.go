package apiserver

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Audit is the audit log, which records user actions.
type Audit interface {
	// Note records an action that is not in the Raft log, such as a denied request, an exec session, a login or the
	// read of a secret. It sets the line's time and node. It never blocks or fails the request.
	Note(line api.AuditLine)
	// ReadAudit returns the entries of this server, or those of every server if all is set.
	ReadAudit(ctx context.Context, req api.AuditRequest, all bool) (*api.AuditLog, error)
}

func auditHandlers() handlers {
	return handlers{
		"audit.read":          respond(func(c *call) (*api.AuditLog, error) { return c.readAudit(true) }),
		"node-protocol.audit": respond(func(c *call) (*api.AuditLog, error) { return c.readAudit(false) }),

		"node-protocol.audit.export": exportAudit,
		"node-protocol.audit.report": withPeerBody(recordReport),
	}
}

func (c *call) readAudit(all bool) (*api.AuditLog, error) {
	if err := c.requireServer(); err != nil {
		return nil, err
	}
	p := parser{values: c.query}
	req := api.AuditRequest{Actor: c.query.Get("actor"), Tail: int(min(p.uint("tail"), api.MaxAuditLines))}
	if at := p.timestamp("since", time.Now().UnixNano(), 0); at > 0 {
		req.Since = time.Unix(0, at)
	}
	if p.err != nil {
		return nil, p.err
	}
	req.Tail = cmp.Or(req.Tail, api.MaxAuditLines)
	return c.s.b.Audit.ReadAudit(c.ctx, req, all)
}

// auditExporter is an Audit that can be backed up.
type auditExporter interface{ ExportAudit(w io.Writer) error }

func exportAudit(c *call) error {
	if err := c.requireServer(); err != nil {
		return err
	}
	log, ok := c.s.b.Audit.(auditExporter)
	if !ok {
		return api.NewError(api.CodeConflict, "", "this server cannot export its audit log")
	}

	c.w.Header().Set("Content-Type", "application/octet-stream")
	c.setHeaders(c.w.Header())
	return log.ExportAudit(c.w)
}

// audit records an action of the caller that is not in the Raft log, or a denied request if denied is not nil. Workers
// make no access decisions and record nothing.
func (c *call) audit(object string, denied error) {
	if c.s.b.Audit == nil {
		return
	}
	line := api.AuditLine{Actor: c.actor(), Action: c.rt.Name, Object: object}
	if denied != nil {
		line.Error = denied.Error()
	}
	c.audited = true
	c.s.b.Audit.Note(line)
}

// actor returns the display name of the caller.
func (c *call) actor() string {
	speaker := c.caller.Speaker
	switch {
	case c.caller.source != nil:
		return c.caller.source.Actor()
	case c.grant.token != nil:
		return c.grant.token.Actor()
	case c.grant.workload != nil:
		return c.grant.workload.Name()
	case speaker == "":
		return state.PolicyAnonymous
	}
	for _, m := range c.s.b.Cluster.Members() {
		if m.ID == speaker {
			speaker = m.Name
		}
	}
	return "root@" + speaker
}

// withActor attributes cmd to the caller. Commands that agents issue for the cluster have no actor.
func (c *call) withActor(cmd state.Command) state.Command {
	if c.rt.Capability.OfAgents() {
		return cmd
	}
	return state.By{Actor: c.actor(), Command: cmd}
}
