package api

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/errs"
)

const (
	// BackupHeartbeat is the interval between the lines of a node's response during a backup or a restore.
	BackupHeartbeat = time.Second
	// backupSilence is how long a server waits for such a line.
	backupSilence = time.Minute
	// maxBackupObject limits the size of a file of a repository, in bytes.
	maxBackupObject = 256 << 20

	// HeaderBackupGrant carries BackupAccess.Grant to the gateway.
	HeaderBackupGrant = "X-Drover-Backup-Grant"
)

// BackupAccess lets a node use one repository for the duration of a request.
type BackupAccess struct {
	Repository string // a path below the location
	Password   string
	Grant      string // a secret that the server has bound to the node, the repository and a mode
}

// NodeBackupRequest tells a node to back up volumes. The pool volumes among them are read at one instant.
type NodeBackupRequest struct {
	Gateway string // peer address of the server that has issued the grants
	Volumes []NodeBackupVolume
	Compare bool `json:",omitempty"` // fail unless the backup of each pool volume equals its snapshot

	// Consistent asks for all volumes from one instant, also if they are directories. From level 8 on.
	Consistent bool `json:",omitempty"`
}

// NodeBackupVolume is a volume to back up into an existing repository.
type NodeBackupVolume struct {
	Volume VolumeDataRequest // Key, and Dir or PoolID and Generation
	Access BackupAccess
	Parent string `json:",omitempty"` // the previous snapshot, whose unchanged files the node may skip

	// Optional means that it is no error if the node lacks the directory. From level 8 on.
	Optional bool `json:",omitempty"`
}

// SavedVolume is the restic snapshot of a volume. See state.BackupVolume for the fields.
type SavedVolume struct {
	Key      string
	Snapshot string
	Bytes    int64  `json:",omitempty"`
	Uploaded int64  `json:",omitempty"`
	Live     bool   `json:",omitempty"`
	Compared bool   `json:",omitempty"` // see NodeBackupRequest.Compare
	Mode     uint32 `json:",omitempty"` // as for chmod
	UID, GID int    `json:",omitempty"`

	Allocated int64 `json:",omitempty"` // disk space of the files; 0 if it is unknown

	Inconsistent string `json:",omitempty"` // why a directory that changed was not captured at one instant
	Absent       bool   `json:",omitempty"` // see NodeBackupVolume.Optional
}

// NodeRestoreRequest tells a node to replace the contents of an unused volume. A named volume need not exist.
type NodeRestoreRequest struct {
	Gateway string
	Volume  VolumeDataRequest // as for an import; KeepAs is optional
	Access  BackupAccess
	From    SavedVolume // Snapshot, Bytes, Mode, UID and GID
	IfEmpty bool        `json:",omitempty"` // succeed without a change if the volume has files
}

// RestoredVolume is the result of a NodeRestoreRequest.
type RestoredVolume struct {
	// Previous has the former contents, unless there were none: a snapshot of a pool volume, or a path on the node.
	Previous string `json:",omitempty"`
	Skipped  bool   `json:",omitempty"` // because of IfEmpty
}

// NodeBackupProgress is the progress of a backup or a restore on a node.
type NodeBackupProgress struct {
	Key         string `json:",omitempty"` // the current volume; "" while the node is busy with another request
	Done, Total int64  `json:",omitempty"` // bytes of that volume
}

// NodeBackupLine is a line of a node's response. The last one has a result or an error.
type NodeBackupLine[T any] struct {
	Progress NodeBackupProgress `json:",omitzero"`
	Result   *T                 `json:",omitempty"`
	Error    *Error             `json:",omitempty"`
}

func peerBackupRoutes() []Route {
	return []Route{
		{
			Name: "node-protocol.backup.save", Method: put, Path: "/v1/node-protocol/backup/save", Peer: PeerServer,
			Capability: CapServer, Where: Here, Stream: true, Media: []string{MediaLines},
			Doc: "back up volumes of a node, and stream the progress",
		},
		{
			Name: "node-protocol.backup.restore", Method: put, Path: "/v1/node-protocol/backup/restore",
			Peer: PeerServer, Capability: CapServer, Where: Here, Stream: true, Media: []string{MediaLines},
			Doc: "restore a volume of a node from a backup, and stream the progress",
		},
		gatewayRoute(get, 0),
		gatewayRoute(put, maxBackupObject),
		gatewayRoute(del, 0),
	}
}

func gatewayRoute(method string, maxBody int64) Route {
	return Route{
		Name: "node-protocol.backup.gateway." + strings.ToLower(method), Method: method,
		Path: "/v1/node-protocol/backup/gateway", Peer: PeerMember, Capability: CapNode, Where: Here, Stream: true,
		MaxBody: maxBody, Query: []string{"path"}, Media: []string{"application/octet-stream"},
		Doc: "perform a request of restic's REST protocol; requires a grant for the calling node",
	}
}

// NodeBackup backs up all volumes of a request or fails. The results are in the order of the request. The error matches
// ErrNotFound if the node lacks a volume. progress may be nil.
func (c *Client) NodeBackup(ctx context.Context, req *NodeBackupRequest,
	progress func(NodeBackupProgress)) ([]SavedVolume, error) {
	saved, err := followNode[[]SavedVolume](ctx, c, apiCall{route: "node-protocol.backup.save", body: req}, progress)
	if err != nil {
		return nil, err
	}
	if len(*saved) != len(req.Volumes) {
		return nil, fmt.Errorf("%s has saved %d of %d volumes", c.cfg.Addr, len(*saved), len(req.Volumes))
	}
	return *saved, nil
}

// NodeRestore restores a volume completely or not at all. It is safe to repeat. progress may be nil.
func (c *Client) NodeRestore(ctx context.Context, req *NodeRestoreRequest,
	progress func(NodeBackupProgress)) (*RestoredVolume, error) {
	return followNode[RestoredVolume](ctx, c, apiCall{route: "node-protocol.backup.restore", body: req}, progress)
}

// followNode reads the lines of a node's response up to its result.
func followNode[T any](ctx context.Context, c *Client, x apiCall, progress func(NodeBackupProgress)) (*T, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(backupSilence, func() { cancel(errors.New("no response for a minute")) })
	defer silence.Stop()

	body, err := c.open(ctx, x)
	if err != nil {
		return nil, err
	}
	defer body.Close() // only read

	lines := bufio.NewScanner(body)
	lines.Buffer(nil, DefaultMaxBody)
	for lines.Scan() {
		silence.Reset(backupSilence)
		var line NodeBackupLine[T]
		switch err := json.Unmarshal(lines.Bytes(), &line); {
		case err != nil:
			return nil, fmt.Errorf("read the response from %s: %w", c.cfg.Addr, err)
		case line.Error != nil:
			return nil, line.Error
		case line.Result != nil:
			return line.Result, nil
		case progress != nil:
			progress(line.Progress)
		}
	}
	return nil, fmt.Errorf("lost the connection to the agent at %s: %w", c.cfg.Addr,
		errs.First(context.Cause(ctx), lines.Err(), io.ErrUnexpectedEOF))
}

// BackupGateway passes a request of restic to a server. Its path is relative to the repository, such as "/config". The
// response may have any status, and the caller must close its body.
func (c *Client) BackupGateway(grant string, r *http.Request) (*http.Response, error) {
	x := apiCall{route: "node-protocol.backup.gateway.get", query: url.Values{"path": {r.URL.Path}}}
	if r.ContentLength != 0 {
		x.stream, x.length = r.Body, r.ContentLength
	}
	req, err := c.request(c.routes[x.route], x)
	if err != nil {
		return nil, err
	}

	req.Method = r.Method // the three routes have one path
	req.Header.Set(HeaderBackupGrant, grant)
	req.Header["Accept"], req.Header["Range"] = r.Header["Accept"], r.Header["Range"]
	res, err := c.RawDo(req.WithContext(r.Context()))
	if err == nil && res.Header.Get(HeaderError) != "" {
		defer res.Body.Close() // only read
		return nil, errorOf(c.cfg.Addr, res)
	}
	return res, err
}
