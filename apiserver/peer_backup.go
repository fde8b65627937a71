package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
)

// VolumeBackups saves and restores the volumes on an agent's disk. See api.Client.NodeBackup and NodeRestore.
type VolumeBackups interface {
	Backup(context.Context, *api.NodeBackupRequest, func(api.NodeBackupProgress)) ([]api.SavedVolume, error)
	Restore(context.Context, *api.NodeRestoreRequest, func(api.NodeBackupProgress)) (api.RestoredVolume, error)
}

// BackupGateway returns the REST handler of the repository that a node has a grant for, or nil. The handler gets paths
// that are relative to the repository, such as "/config".
type BackupGateway func(nodeID, grant string) http.Handler

func peerBackupHandlers() handlers {
	return handlers{
		"node-protocol.backup.save":           withProgress(VolumeBackups.Backup),
		"node-protocol.backup.restore":        withProgress(VolumeBackups.Restore),
		"node-protocol.backup.gateway.get":    serveBackupGateway,
		"node-protocol.backup.gateway.put":    serveBackupGateway,
		"node-protocol.backup.gateway.delete": serveBackupGateway,
	}
}

// withProgress returns a handler that streams the progress of work, and then its result.
func withProgress[Req, T any](
	work func(VolumeBackups, context.Context, *Req, func(api.NodeBackupProgress)) (T, error)) handler {
	return func(c *call) (err error) {
		req := new(Req)
		if c.body, err = io.ReadAll(c.in); err != nil {
			return c.bodyError(err)
		}
		if err := c.decodePeer(req); err != nil {
			return err
		}
		if c.s.b.VolumeBackups == nil {
			return errNoVolumes()
		}

		ctx, cancel := c.untilShutdown()
		defer cancel()
		var progress atomic.Pointer[api.NodeBackupProgress]
		progress.Store(new(api.NodeBackupProgress))
		last := make(chan api.NodeBackupLine[T])
		go func() { // the loop below waits for it
			report := func(p api.NodeBackupProgress) { progress.Store(&p) }
			last <- resultLine(work(c.s.b.VolumeBackups, ctx, req, report))
		}()

		c.w.Header().Set("Content-Type", api.MediaLines)
		c.setHeaders(c.w.Header())
		out := json.NewEncoder(flushWriter{c.w})
		for {
			select {
			case line := <-last:
				_ = out.Encode(line) // the server may have disconnected
				return nil
			case <-time.After(api.BackupHeartbeat):
				if out.Encode(api.NodeBackupLine[T]{Progress: *progress.Load()}) != nil {
					cancel()
				}
			}
		}
	}
}

func resultLine[T any](result T, err error) (line api.NodeBackupLine[T]) {
	switch {
	case err == nil:
		line.Result = &result
	case errors.Is(err, context.Canceled):
		line.Error = api.NewError(api.CodeUnavailable, "", "the node's agent is stopping")
	case !errors.As(err, &line.Error):
		line.Error = api.NewError(api.CodeUnavailable, "", "%s", err)
	}
	return line
}

func serveBackupGateway(c *call) error {
	var repository http.Handler
	if c.s.b.BackupGateway != nil {
		repository = c.s.b.BackupGateway(c.caller.NodeID, c.r.Header.Get(api.HeaderBackupGrant))
	}
	if repository == nil {
		return api.NewError(api.CodeForbidden, "", "the node has no backup or restore in progress with this grant")
	}

	r := c.r.WithContext(c.ctx)
	r.URL, r.Body = &url.URL{Path: c.query.Get("path")}, http.NoBody
	if c.in != nil {
		r.Body = io.NopCloser(c.in)
	}
	c.setHeaders(c.w.Header())
	repository.ServeHTTP(c.w, r)
	return nil
}
