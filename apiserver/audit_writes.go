package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
)

// This file gives every write an audit entry. A command in the Raft log is its own entry, and a handler may record a
// better one with call.audit. Any other write is recorded here, by the agent that has authorized it.

// isUserWrite reports whether a route changes something or opens a session for a user. It omits public routes, because
// anonymous callers must not fill the audit log.
func isUserWrite(r *api.Route) bool {
	const onlyRead = `job.plan job.parse job.convert job.generate job.pin job.apply.plan job.apply.check
		image.layers image.resolve room search.prefix search.fuzzy upgrade.plan variable.compare`

	isRead := r.Method == http.MethodGet && !r.Upgrade
	if isRead || r.Capability.OfAgents() || r.Capability == api.CapStatus {
		return false
	}
	return !slices.Contains(strings.Fields(onlyRead), r.Name)
}

// entersTask reports whether the request is a shell, a port forward or an upload. Those are recorded when they start.
func (c *call) entersTask() bool {
	return c.rt.Capability == api.CapAllocExec && c.rt.Scope == api.ScopeObject
}

// auditedAttempt is like attempt, and records a write that leaves no other entry, unless it was refused.
func (s *Server) auditedAttempt(c *call, t target) (a attempt) {
	authorizedHere := (t.local || t.final) && !c.caller.Allowed
	rootOnWorker := s.b.Secure() && c.caller.Speaker != ""
	if !c.rt.userWrite || !authorizedHere || (s.b.Audit == nil && !rootOnWorker) {
		return s.attempt(c, t)
	}

	if c.entersTask() {
		c.auditWrite(t, "")
	}
	if c.rt.Name == "image.import" { // only the response has the names
		c.r.Header.Del("Accept-Encoding")
		c.w.copy = new(bytes.Buffer)
	}
	defer func() { // also if the response is aborted
		code := c.w.Header().Get(api.HeaderError)
		interrupted := a.sent || a.err == nil || c.ctx.Err() != nil
		switch {
		case a.done && code == "":
			c.auditWrite(t, "")
		case code == api.CodeUnknownOutcome, !a.done && interrupted:
			c.auditWrite(t, " (outcome unknown)")
		}
	}()
	return s.attempt(c, t)
}

// auditedFields are the fields of request bodies that matter for an entry.
type auditedFields struct {
	Task, TaskName, Signal, ID string
	DryRun                     bool
}

// auditWrite records a request for t, unless it has an entry already.
func (c *call) auditWrite(t target, remark string) {
	if c.audited || c.repeatsCommand() {
		return
	}
	c.audited = true

	var body auditedFields
	if c.rt.Request != nil {
		_ = json.Unmarshal(c.body, &body) // the handler rejects an invalid body, and fields that it lacks
	}
	if body.DryRun {
		return
	}

	report := c.auditReport(t, body)
	report.Details += remark
	if c.s.b.Audit == nil {
		c.sendAuditReport(report)
	} else {
		c.noteReport(report)
	}
}

// repeatsCommand reports whether a handler has answered a retry from the stored result of its command. Other routes
// ignore those results, so a reused request ID must not hide them.
func (c *call) repeatsCommand() bool {
	if c.rt.Where != api.AtLeader || !c.rt.Capability.InNamespaces() {
		return false
	}
	_, answered := c.s.b.State.Snapshot().Answered(c.requestID)
	return answered
}

// auditReport describes a request by its path and by those parameters that cannot hold a secret.
func (c *call) auditReport(t target, body auditedFields) *api.AuditReport {
	report := &api.AuditReport{NodeID: c.s.self().NodeID, Action: c.rt.Name, Object: "the cluster",
		Task: fmt.Sprintf("%.200s", cmp.Or(c.query.Get("task"), body.Task, body.TaskName))}

	noun, _, _ := strings.Cut(strings.TrimPrefix(c.rt.Name, "csi."), ".")
	switch peer := cmp.Or(c.query.Get("id"), body.ID); {
	case peer != "" && strings.HasPrefix(c.rt.Name, "operator.raft."):
		report.Object = "node " + peer
	case c.rt.Where == api.AtAgent:
		report.Object = "node " + cmp.Or(t.id, report.NodeID)
	case c.w.copy != nil:
		report.Object = importedImages(c.w.copy.Bytes())
	case c.rt.Capability.InNamespaces() && c.rt.Where != api.AtOwner:
		report.Object = noun + " " + c.opts.namespace + "/" + c.id()
	case c.id() != "":
		report.Object = noun + " " + c.id()
	}

	for _, key := range []string{"name", "node", "address", "user", "path", "port"} {
		if value := strings.Join(c.query[key], " "); value != "" {
			report.Details += fmt.Sprintf(", %s %.200q", key, value)
		}
	}
	if body.Signal != "" {
		report.Details += fmt.Sprintf(", signal %.200q", body.Signal)
	}
	return report
}

// importedImages names the images in the response to an import.
func importedImages(response []byte) string {
	var imported api.ImageImportResponse
	_ = json.Unmarshal(response, &imported) // there is none if the outcome is unknown

	var images []string
	for _, img := range imported.Images {
		if img != nil {
			images = append(images, strings.Join(img.Names, " ")+"@"+img.Digest)
		}
	}
	return "image " + cmp.Or(strings.Join(images, ", "), "archive")
}

// noteReport records a report on this server, with the names that its state has for the object.
func (c *call) noteReport(r *api.AuditReport) {
	snap, task := c.s.b.State.Snapshot(), r.Task
	if a := snap.Alloc(strings.TrimPrefix(r.Object, "alloc ")); a != nil && task == "" {
		if g := snap.JobGroupOf(a).Group; g != nil && len(g.Tasks) == 1 {
			task = g.Tasks[0].Name
		}
	}

	object := fmt.Sprintf("%.4000s", snap.AuditName(r.Object))
	if task != "" {
		object += fmt.Sprintf(", task %.200q", task)
	}
	c.s.b.Audit.Note(api.AuditLine{Actor: c.actor(), Action: r.Action, Object: object + r.Details})
}

// sendAuditReport asks a server to record what root does on this worker. Root can manage a worker during an outage, so
// a failure is only logged.
func (c *call) sendAuditReport(r *api.AuditReport) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), optionalTargetWait)
	defer cancel()

	server, err := c.s.servers.At("http://" + c.s.anyServer(attempt{}, 0).addr)
	if err == nil {
		err = server.As(r.NodeID).ReportAudit(ctx, r)
	}
	if err != nil {
		c.s.limitedLog.Write(c.s.log, hclog.Warn, "cannot record an action of root in the audit log",
			"action", r.Action, "object", r.Object+r.Details, "error", err)
	}
}

func recordReport(c *call, r *api.AuditReport) (*api.WriteResponse, error) {
	c.noteReport(r)
	return &api.WriteResponse{}, nil
}
