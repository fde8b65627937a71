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

// FileRequest identifies a file of an allocation.
type FileRequest struct {
	AllocID string
	Path    string // relative to the allocation's directory
	Task    string // the task that paths such as /local refer to; may be empty if there is one task
}

func (r FileRequest) query() url.Values {
	q := url.Values{"path": {cmp.Or(r.Path, "/")}}
	if r.Task != "" {
		q.Set("task", r.Task)
	}
	return q
}

// StreamFrame is a chunk of a streamed file, as in Nomad. An empty frame is a heartbeat.
type StreamFrame struct {
	Offset    int64  `json:",omitempty"` // offset of the end of the chunk
	Data      []byte `json:",omitempty"` // base64
	File      string `json:",omitempty"`
	FileEvent string `json:",omitempty"` // "file truncated" if the stream restarts from the beginning
	Note      string `json:",omitempty"` // set instead of Data to describe a server's copy of a log, or a gap in it
}

// FileInfo describes a file of an allocation.
type FileInfo struct {
	Name     string
	IsDir    bool
	Size     int64
	FileMode string // "-rw-r--r--"
	ModTime  time.Time
	Link     string `json:",omitempty"` // target of a symbolic link
}

// maxArchive is the maximum size of an uploaded archive.
const maxArchive = 4 << 30

func fileRoutes() []Route {
	return []Route{
		{
			Name: "alloc.fs.ls", Method: get, Path: "/v1/client/fs/ls/{id}",
			Capability: CapReadFS, Scope: ScopeObject, Where: AtOwner, Query: []string{"path", "task"},
			Response: reflect.TypeFor[[]FileInfo](), Doc: "list a directory of an allocation",
		},
		{
			Name: "alloc.fs.stat", Method: get, Path: "/v1/client/fs/stat/{id}",
			Capability: CapReadFS, Scope: ScopeObject, Where: AtOwner, Query: []string{"path", "task"},
			Response: reflect.TypeFor[FileInfo](), Doc: "describe a file of an allocation",
		},
		{
			Name: "alloc.fs.cat", Method: get, Path: "/v1/client/fs/cat/{id}",
			Capability: CapReadFS, Scope: ScopeObject, Where: AtOwner, Stream: true, Query: []string{"path", "task"},
			Media: []string{"application/octet-stream"}, Doc: "read a file of an allocation",
		},
		{
			Name: "alloc.fs.readat", Method: get, Path: "/v1/client/fs/readat/{id}",
			Capability: CapReadFS, Scope: ScopeObject,
			Where: AtOwner, Stream: true, Query: []string{"path", "task", "offset", "limit"},
			Media: []string{"application/octet-stream"}, Doc: "read a byte range of a file of an allocation",
		},
		{
			Name: "alloc.fs.stream", Method: get, Path: "/v1/client/fs/stream/{id}",
			Capability: CapReadFS, Scope: ScopeObject, Where: AtOwner, Stream: true,
			Query: []string{"path", "task", "offset", "origin", "follow", "plain"},
			Media: []string{"application/json", "application/octet-stream"},
			Doc:   "stream a file of an allocation as JSON frames or raw bytes, following it unless ?follow=false",
		},
		{
			Name: "alloc.fs.pack", Method: get, Path: "/v1/client/fs/archive/{id}",
			Capability: CapReadFS, Scope: ScopeObject,
			Where: AtOwner, Stream: true, Query: []string{"path", "task"}, Concurrency: 16,
			Media: []string{"application/x-tar"},
			Doc:   "download a file or directory of an allocation as a tar archive",
		},
		{
			Name: "alloc.fs.unpack", Method: put, Path: "/v1/client/fs/archive/{id}",
			Capability: CapAllocExec, Scope: ScopeObject,
			Where: AtOwner, Stream: true, Query: []string{"path", "task"}, Concurrency: 16,
			MaxBody: maxArchive, Media: []string{"application/json"},
			Doc: "extract a tar archive into a directory of an allocation",
		},
	}
}

// ListFiles lists a directory of an allocation.
func (c *Client) ListFiles(ctx context.Context, r FileRequest) ([]FileInfo, error) {
	out, _, err := readInto[[]FileInfo](ctx, c, "alloc.fs.ls", r.AllocID, QueryOptions{}, r.query())
	return out, err
}

// StatFile describes a file of an allocation.
func (c *Client) StatFile(ctx context.Context, r FileRequest) (FileInfo, error) {
	out, _, err := readInto[FileInfo](ctx, c, "alloc.fs.stat", r.AllocID, QueryOptions{}, r.query())
	return out, err
}

// ReadFile streams up to limit bytes of an allocation's file, starting at offset. A limit of 0 means no limit. The
// caller must close the reader.
func (c *Client) ReadFile(ctx context.Context, r FileRequest, offset, limit int64) (io.ReadCloser, error) {
	q := r.query()
	q.Set("offset", strconv.FormatInt(offset, 10))
	if limit > 0 {
		q.Set("limit", strconv.FormatInt(limit, 10))
	}
	return c.open(ctx, apiCall{route: "alloc.fs.readat", id: r.AllocID, query: q})
}

// FollowFile streams an allocation's file, starting beforeEnd bytes before its end, and follows it until ctx is done.
// The caller must close the reader.
func (c *Client) FollowFile(ctx context.Context, r FileRequest, beforeEnd int64) (io.ReadCloser, error) {
	q := r.query()
	q.Set("plain", "true")
	q.Set("origin", LogFromEnd)
	q.Set("offset", strconv.FormatInt(beforeEnd, 10))
	return c.open(ctx, apiCall{route: "alloc.fs.stream", id: r.AllocID, query: q})
}

// PackFiles streams a file or directory of an allocation as a tar archive. The caller must close the reader.
func (c *Client) PackFiles(ctx context.Context, r FileRequest) (io.ReadCloser, error) {
	return c.open(ctx, apiCall{route: "alloc.fs.pack", id: r.AllocID, query: r.query()})
}

// UnpackFiles extracts a tar archive into a directory of an allocation.
func (c *Client) UnpackFiles(ctx context.Context, r FileRequest, archive io.Reader) error {
	x := apiCall{route: "alloc.fs.unpack", id: r.AllocID, query: r.query(), stream: archive, length: -1}
	_, err := c.call(ctx, x, nil)
	return err
}
