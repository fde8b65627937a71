package api

import (
	"context"
	"io"
	"net/url"
	"reflect"
	"strings"
	"time"
)

// SnapshotFiles are the scheduled snapshots of one server.
type SnapshotFiles struct {
	NodeID    string
	Name      string
	Directory string
	Interval  time.Duration // nanoseconds; 0 means none are taken
	Retain    int
	Files     []SnapshotFile // newest first
	Failures  int            // since the agent started
	LastError string         // why the last one failed; "" after a success
}

// SnapshotFile is one scheduled snapshot.
type SnapshotFile struct {
	Name      string
	Path      string // on the server's disk
	Index     uint64 // of the state in it
	Time      int64  // when it was taken, nanoseconds since the Unix epoch
	Confirmed int64  // when the state was last found unchanged
	Bytes     int64
}

// RestoreResponse is what came of restoring a snapshot.
type RestoreResponse struct {
	WriteResponse
	Locked []VariableMetadata `json:",omitempty"` // variables that no key of this cluster opens
}

// RecoveryCode opens the keys, members and rights that the cluster's snapshots have.
type RecoveryCode struct{ Code string }

func snapshotRoutes() []Route {
	return []Route{
		{
			Name: "operator.snapshot.list", Method: get, Path: "/v1/operator/snapshots",
			Capability: CapOperatorRead, Where: AtAgent, Concurrency: 32, Response: reflect.TypeFor[SnapshotFiles](),
			Doc: "list the scheduled snapshots on a server's disk",
		},
		{
			Name: "operator.snapshot.save", Method: get, Path: "/v1/operator/snapshot",
			Capability: CapOperatorBackup, Where: AtLeader, Stale: true, Stream: true, Concurrency: 2,
			Media: []string{"application/octet-stream"}, Doc: "save a snapshot of the cluster's state",
		},
		{
			Name: "operator.snapshot.restore", Method: put, Path: "/v1/operator/snapshot",
			Capability: CapOperatorWrite, Where: AtLeader, Stream: true, Concurrency: 1, MaxBody: MaxSnapshot,
			Media: []string{"application/json"}, Response: reflect.TypeFor[RestoreResponse](),
			Doc: "restore the cluster's state from a snapshot; with the header X-Drover-Recovery-Code also its keys",
		},
		{
			Name: "operator.recovery-code", Method: get, Path: "/v1/operator/recovery-code",
			Capability: CapACLWrite, Where: AtLeader, Stale: true, Response: reflect.TypeFor[RecoveryCode](),
			Doc: "read the code that opens the keys in the cluster's snapshots",
		},
		{
			Name: "operator.recovery-code.rotate", Method: put, Path: "/v1/operator/recovery-code",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "have another code open the snapshots saved from now on",
		},
	}
}

// SnapshotFiles lists the scheduled snapshots of a server.
func (c *Client) SnapshotFiles(ctx context.Context, ref AgentRef) (*SnapshotFiles, error) {
	out, _, err := readInto[*SnapshotFiles](ctx, c, "operator.snapshot.list", "", QueryOptions{}, ref.query(nil))
	return out, err
}

// SaveSnapshot opens a snapshot of the cluster's state. The caller closes it; an incomplete stream ends in an error.
func (c *Client) SaveSnapshot(ctx context.Context, stale bool) (io.ReadCloser, QueryMeta, error) {
	x := exchange{route: "operator.snapshot.save", query: url.Values{}}
	if stale {
		x.query.Set("stale", "true")
	}
	res, err := c.do(ctx, x)
	if err != nil {
		return nil, QueryMeta{}, err
	}
	return res.Body, metaOf(res.Header), nil
}

// RestoreSnapshot restores the cluster's state from a snapshot of size bytes.
func (c *Client) RestoreSnapshot(ctx context.Context, r io.Reader, size int64) (*WriteResponse, error) {
	return callInto[WriteResponse](ctx, c, exchange{route: "operator.snapshot.restore", stream: r, length: size})
}

// RestoreSnapshotWith is RestoreSnapshot with the recovery code of the snapshot's cluster, or "" for none.
func (c *Client) RestoreSnapshotWith(
	ctx context.Context, r io.Reader, size int64, code string,
) (*RestoreResponse, error) {
	return callInto[RestoreResponse](ctx, c,
		exchange{route: "operator.snapshot.restore", stream: r, length: size, recovery: strings.TrimSpace(code)})
}

// RecoveryCode reads the code that opens the keys in the cluster's snapshots.
func (c *Client) RecoveryCode(ctx context.Context, q QueryOptions) (*RecoveryCode, QueryMeta, error) {
	return readInto[*RecoveryCode](ctx, c, "operator.recovery-code", "", q, nil)
}

// RotateRecoveryCode has another code open the snapshots that are saved from now on.
func (c *Client) RotateRecoveryCode(ctx context.Context, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.recovery-code.rotate", "", w, nil, nil)
}
