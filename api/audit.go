package api

import (
	"cmp"
	"context"
	"io"
	"net/url"
	"reflect"
	"strconv"
	"time"
)

// MaxAuditLines is the default and maximum number of lines in an audit log response.
const MaxAuditLines = 10_000

// AuditLine records an action that was performed or denied.
type AuditLine struct {
	Time   time.Time
	Actor  string // a token's name and accessor ID prefix, "root@node", or "anonymous"
	Action string // a Raft command ("RegisterJob") or, if no state changed, a route ("alloc.exec")
	Object string `json:",omitempty"` // "job default/web"
	Error  string `json:",omitempty"` // why the action was denied
	Node   string `json:",omitempty"` // the server that handled the request, if it is not in the Raft log
	Index  uint64 `json:",omitempty"` // index of the Raft log entry
}

// Compare orders lines by time. Lines that different servers recorded for the same command compare equal.
func (l AuditLine) Compare(o AuditLine) int {
	return cmp.Or(l.Time.Compare(o.Time), cmp.Compare(l.Index, o.Index), cmp.Compare(l.Action, o.Action),
		cmp.Compare(l.Object, o.Object), cmp.Compare(l.Actor, o.Actor), cmp.Compare(l.Node, o.Node))
}

// AuditRequest selects lines of the audit log.
type AuditRequest struct {
	Actor string    // substring of the actor
	Since time.Time // zero for no limit
	Tail  int       // number of most recent lines; 0 means MaxAuditLines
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

// AuditLog holds the audit records of the servers.
type AuditLog struct {
	Lines  []AuditLine // newest last
	Silent []string    `json:",omitempty"` // IDs of unreachable servers, whose local records are missing
	Date   int64       `json:",omitempty"` // the date that new lines get, in Unix nanoseconds
}

// AuditReport describes a write that root has made on a worker, which no server has authorized.
type AuditReport struct {
	NodeID  string
	Action  string
	Object  string
	Task    string `json:",omitempty"`
	Details string `json:",omitempty"` // appended to the object
}

func auditRoutes() []Route {
	return []Route{
		{
			Name: "audit.read", Method: get, Path: "/v1/audit", Query: []string{"actor", "since", "tail"},
			Capability: CapOperatorRead, Where: AnyServer,
			Response: reflect.TypeFor[AuditLog](),
			Doc:      "read the audit log of performed and denied actions, newest last",
		},
		{
			Name: "node-protocol.audit", Method: get, Path: "/v1/node-protocol/audit", Peer: PeerServer,
			Query: []string{"actor", "since", "tail"}, Capability: CapServer, Where: Here,
			Response: reflect.TypeFor[AuditLog](), Doc: "read this server's audit records",
		},
		{
			Name: "node-protocol.audit.export", Method: get, Path: "/v1/node-protocol/audit/export", Peer: PeerServer,
			Capability: CapServer, Where: Here, Stream: true, Concurrency: 2,
			Media: []string{"application/octet-stream"}, Doc: "export this server's audit log for a backup",
		},
		{
			Name: "node-protocol.audit.report", Method: put, Path: "/v1/node-protocol/audit/report", Peer: PeerSelf,
			Capability: CapNode, Where: AnyServer, MaxBody: 16 << 10,
			Request: reflect.TypeFor[AuditReport](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "record what root has done on a worker",
		},
	}
}

// Audit returns the audit log, merged from all servers.
func (c *Client) Audit(ctx context.Context, req AuditRequest) (*AuditLog, error) {
	return callInto[AuditLog](ctx, c, apiCall{route: "audit.read", query: req.query()})
}

// AuditHere returns the audit records of the connected server only.
func (c *Client) AuditHere(ctx context.Context, req AuditRequest) (*AuditLog, error) {
	return callInto[AuditLog](ctx, c, apiCall{route: "node-protocol.audit", query: req.query()})
}

// ExportAuditHere writes the audit log of the connected server to w, as JSON lines that are compressed with gzip.
func (c *Client) ExportAuditHere(ctx context.Context, w io.Writer) error {
	res, err := c.do(ctx, apiCall{route: "node-protocol.audit.export"})
	if err != nil {
		return err
	}
	defer res.Body.Close() // only read

	_, err = io.Copy(w, res.Body)
	return err
}

// ReportAudit records a write of root on this worker.
func (c *Client) ReportAudit(ctx context.Context, report *AuditReport) error {
	_, err := callInto[WriteResponse](ctx, c, apiCall{route: "node-protocol.audit.report", body: report})
	return err
}
