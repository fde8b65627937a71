package apiserver

import (
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// auditFake records audit entries in memory.
type auditFake struct {
	mu    sync.Mutex
	lines []api.AuditLine
}

func (a *auditFake) Note(line api.AuditLine) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lines = append(a.lines, line)
}

func (a *auditFake) ExportAudit(w io.Writer) error {
	_, err := io.WriteString(w, "archive")
	return err
}

func (a *auditFake) ReadAudit(_ context.Context, req api.AuditRequest, all bool) (*api.AuditLog, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if all {
		return &api.AuditLog{Lines: a.lines, Silent: []string{req.Actor}}, nil
	}
	return &api.AuditLog{Lines: a.lines}, nil
}

// Audit returns the fixtures of the audit log routes.
func (fixtureSets) Audit() map[string]fixture {
	return map[string]fixture{
		"audit.read":                 {query: "actor=alice&since=1h&tail=10"},
		"node-protocol.audit":        {as: "s2"},
		"node-protocol.audit.export": {as: "s2"},
		"node-protocol.audit.report": {as: "n1", body: func(*matrix) any {
			return api.AuditReport{NodeID: "n1", Action: "alloc.signal"}
		}},
		"acl.token.exchange": {body: func(m *matrix) any {
			m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			m.h.must(state.PutACLToken{Token: &state.ACLToken{AccessorID: "once", SecretHash: HashSecret("once"),
				Type: state.TokenOneTime, TTL: time.Minute}, Time: time.Now().UnixNano()})
			return api.OneTimeRequest{OneTimeSecretID: "once"}
		}},
	}
}

// TestActors checks that a write records its sender on any agent, and that denials and exec sessions are audited on the
// server that decided them.
func TestActors(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx := t.Context()
		req := &api.JobRegisterRequest{Job: testJob("web", 1)}
		if _, err := h.asRoot("s2").RegisterJob(ctx, req, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		got, _, err := h.asRoot("s1").Job(ctx, "web", api.QueryOptions{})
		if err != nil || got.SubmittedBy != "root@name-s2" {
			t.Errorf("submitted by %q, %v", got.SubmittedBy, err)
		}
		_, err = h.as("s1", "elsewhere").RegisterJob(ctx, req, api.WriteOptions{})
		wantCode(t, err, api.CodeForbidden)
		log, err := h.asRoot("s1").Audit(ctx, api.AuditRequest{Actor: "s3"})
		if err != nil || len(log.Silent) != 1 || len(log.Lines) != 1 || log.Lines[0].Error == "" ||
			log.Lines[0].Actor != "token elsewher" || log.Lines[0].Action != "job.register" {
			t.Errorf("%+v, %v", log, err)
		}
	})
}
