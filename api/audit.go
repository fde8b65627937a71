package api

import (
	"cmp"
	"context"
	"net/url"
	"reflect"
	"strconv"
	"time"
)

// MaxAuditLines bounds an answer, and is the default.
const MaxAuditLines = 10_000

// AuditLine says what somebody did, or was refused.
type AuditLine struct {
	Time   time.Time
	Actor  string // a token's name and the beginning of its accessor ID, "root@node", or "anonymous"
	Action string // a command of the cluster's log: "RegisterJob"; or the route of what changed nothing: "alloc.exec"
	Object string `json:",omitempty"` // "job default/web"
	Error  string `json:",omitempty"` // why it was refused
	Node   string `json:",omitempty"` // the server that decided, where the cluster's log does not say it
	Index  uint64 `json:",omitempty"` // of the entry in the cluster's log
}

// Compare orders lines by their time. What several servers say of one command is equal.
func (l AuditLine) Compare(o AuditLine) int {
	return cmp.Or(l.Time.Compare(o.Time), cmp.Compare(l.Index, o.Index), cmp.Compare(l.Action, o.Action),
		cmp.Compare(l.Object, o.Object), cmp.Compare(l.Actor, o.Actor), cmp.Compare(l.Node, o.Node))
}

// AuditRequest selects lines of the audit log.
type AuditRequest struct {
	Actor string    // a part of it
	Since time.Time // the zero value for all
	Tail  int       // the newest; 0 for MaxAuditLines
}

func (r AuditRequest) query() url.Values {
	q := url.Values{}
	if r.Actor != "" {
		q.Set("actor", r.Actor)
	}
	if !r.Since.IsZero() {
		q.Set("since", r.Since.UTC().Format(time.RFC3339Nano))
	}
	if r.Tail > 0 {
		q.Set("tail", strconv.Itoa(r.Tail))
	}
	return q
}

// AuditLog is what the servers have noted.
type AuditLog struct {
	Lines  []AuditLine // newest last
	Silent []string    `json:",omitempty"` // IDs of servers that did not answer: what they alone noted is missing
}

func auditRoutes() []Route {
	return []Route{
		{
			Name: "audit.read", Method: get, Path: "/v1/audit", Query: []string{"actor", "since", "tail"},
			Capability: CapOperatorRead, Where: AnyServer,
			Response: reflect.TypeFor[AuditLog](), Doc: "say who did what, and who was refused, newest last",
		},
		{
			Name: "node-protocol.audit", Method: get, Path: "/v1/node-protocol/audit", Peer: PeerServer,
			Query: []string{"actor", "since", "tail"}, Capability: CapServer, Where: Here,
			Response: reflect.TypeFor[AuditLog](), Doc: "say what this server has noted",
		},
	}
}

// Audit reads what the servers have noted.
func (c *Client) Audit(ctx context.Context, req AuditRequest) (*AuditLog, error) {
	return callInto[AuditLog](ctx, c, exchange{route: "audit.read", query: req.query()})
}

// AuditHere reads what one server has noted.
func (c *Client) AuditHere(ctx context.Context, req AuditRequest) (*AuditLog, error) {
	return callInto[AuditLog](ctx, c, exchange{route: "node-protocol.audit", query: req.query()})
}
