package apiserver

import (
	"context"
	"encoding/json"
	"io"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/backupapi"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

// Backups takes off-site backups on the leader. Errors that the caller should see are of type *api.Error. The handlers
// derive the list of backups and the status of each volume from the state, and write the audit log.
type Backups interface {
	// Configure tests the location and stores the settings, which are complete and valid.
	// credentials is nil for a directory, or to keep the stored ones. It fails unless the stored settings still have
	// that location and CA certificate in the latter case.
	Configure(ctx context.Context, settings api.BackupSettings, credentials *api.BackupCredentials) error
	// Disable removes the location and its credentials from the settings.
	Disable(ctx context.Context) error
	// Resume makes this cluster the one that writes to the location.
	Resume(ctx context.Context) error
	// Create waits for a backup that starts after the call, and which continues if ctx ends. It may be partial.
	Create(ctx context.Context) (*state.Backup, error)
	// Verify reads all stored data and commits the result. Damage is a result, not an error.
	Verify(ctx context.Context) (state.BackupVerification, error)
	// Activity returns the running operation or nil, the wall-clock time of the next scheduled backup or 0, and why the
	// last backup or maintenance failed or "". It must not block.
	Activity() (progress *api.BackupProgress, next int64, failure string)
}

func backupHandlers() handlers {
	return handlers{
		"backup.list":      read(listBackups, nil),
		"backup.status":    read(readBackupStatus, nil),
		"backup.configure": requireBackups(withBody(configureBackups)),
		"backup.disable":   requireBackups(changeBackups(Backups.Disable)),
		"backup.resume":    requireBackups(changeBackups(Backups.Resume)),
		"backup.cancel":    requireBackups(changeBackups(cancelBackup)),
		"backup.create":    requireBackups(withBackupProgress(createBackup)),
		"backup.compare":   requireBackups(withBackupProgress(compareBackup)),
		"backup.verify":    requireBackups(withBackupProgress(verifyBackups)),
	}
}

func requireBackups(next handler) handler {
	return func(c *call) error {
		if c.s.b.Backups == nil {
			return api.NewError(api.CodeUnavailable, "use a server", "this agent does not take backups")
		}
		return next(c)
	}
}

// backupViewer returns what the caller may see in the request's namespace, by default in all namespaces.
func (c *call) backupViewer() backupapi.Viewer {
	requested := c.query.Get("namespace")
	all := requested == "" || requested == api.AllNamespaces
	operator := c.grant.Allows(api.CapOperatorRead, "")
	inherited := c.s.b.State.Snapshot().OfDeletedNamespace

	return backupapi.Viewer{Operator: operator, Inherited: inherited, Namespace: func(name string) bool {
		return (all || name == requested) && c.grant.Allows(api.CapVolumeRead, name)
	}}
}

func listBackups(c *call, snap *state.Snapshot) ([]*api.Backup, error) {
	viewer := c.backupViewer()

	out := []*api.Backup{}
	for _, b := range snap.Backups() {
		out = append(out, viewer.Backup(snap, b))
	}
	return out, nil
}

func readBackupStatus(c *call, snap *state.Snapshot) (*api.BackupStatus, error) {
	var volumes []backupapi.Volume
	for _, e := range volumeEntries(snap, "") {
		v := backupapi.Volume{Type: e.kind, Owner: e.owner, Nodes: e.nodes}
		if e.row != nil {
			v.Nodes = []string{e.row.NodeID}
		}
		if e.row == nil || !e.row.Deleted {
			volumes = append(volumes, v)
		}
	}

	viewer := c.backupViewer()
	status := viewer.Status(snap, volumes)
	if c.s.b.Backups == nil || !status.Configured {
		return status, nil
	}

	progress, next, failure := c.s.b.Backups.Activity()
	status.Next = next
	if viewer.Operator {
		status.Progress, status.Error = progress, failure
	}
	return status, nil
}

func configureBackups(c *call, req *api.BackupSettingsRequest) (*api.BackupStatus, error) {
	settings, err := backupapi.Merge(c.s.b.State.Snapshot().BackupSettings(), req)
	if err != nil {
		return nil, err
	}

	err = c.s.b.Backups.Configure(c.ctx, settings, req.Credentials)
	c.audit("backups at "+settings.Location, err)
	if err != nil {
		return nil, err
	}
	return readBackupStatus(c, c.s.b.State.Snapshot())
}

// auditedBackups returns the object of an audit entry about the current location.
func (c *call) auditedBackups() string {
	if location := c.s.b.State.Snapshot().BackupSettings().Location; location != "" {
		return "backups at " + location
	}
	return "backups"
}

func changeBackups(change func(Backups, context.Context) error) handler {
	return respond(func(c *call) (*api.BackupStatus, error) {
		object := c.auditedBackups()
		err := change(c.s.b.Backups, c.ctx)
		c.audit(object, err)
		if err != nil {
			return nil, err
		}
		return readBackupStatus(c, c.s.b.State.Snapshot())
	})
}

// backupCanceler is an optional part of Backups.
type backupCanceler interface {
	// Cancel ends the running operation, and waits for that.
	Cancel(ctx context.Context) error
}

func cancelBackup(b Backups, ctx context.Context) error {
	if canceler, ok := b.(backupCanceler); ok {
		return canceler.Cancel(ctx)
	}
	return api.NewError(api.CodeConflict, "use `drover backup disable`", "this server cannot cancel backups")
}

// createBackup reports every volume, like the state snapshot that the same capability can download.
func createBackup(ctx context.Context, b *Backend) (api.BackupUpdate, error) {
	backup, err := b.Backups.Create(ctx)
	if err != nil {
		return api.BackupUpdate{}, err
	}
	return api.BackupUpdate{Backup: backupapi.Everything().Backup(b.State.Snapshot(), backup)}, nil
}

func verifyBackups(ctx context.Context, b *Backend) (api.BackupUpdate, error) {
	result, err := b.Backups.Verify(ctx)
	if err != nil {
		return api.BackupUpdate{}, err
	}

	snap := b.State.Snapshot()
	verification := backupapi.Everything().Verification(snap, result)
	if verification != nil {
		verification.Errors = append(verification.Errors, backupapi.Inconsistencies(snap)...)
	}
	return api.BackupUpdate{Verification: verification}, nil
}

// withBackupProgress returns a handler that streams the leader's progress until work returns. An error before the first
// line is an ordinary error response.
func withBackupProgress(work func(context.Context, *Backend) (api.BackupUpdate, error)) handler {
	return func(c *call) error {
		// net/http detects a closed connection only after the body has been read.
		if _, err := io.Copy(io.Discard, c.in); err != nil {
			return c.bodyError(err)
		}

		ctx, cancel := c.untilShutdown()
		defer cancel()
		c.audit(c.auditedBackups(), nil)

		var result api.BackupUpdate
		done := make(chan error, 1)
		go func() { // ends with ctx
			done <- c.s.b.Panics.Do(panics.API, func() (err error) {
				result, err = work(ctx, &c.s.b)
				return err
			})
		}()

		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				progress, _, _ := c.s.b.Backups.Activity()
				c.sendBackupUpdate(api.BackupUpdate{Progress: progress})
			case err := <-done:
				if err != nil {
					return c.failBackupStream(c.streamError(ctx, err))
				}
				c.sendBackupUpdate(result)
				return nil
			}
		}
	}
}

func (c *call) failBackupStream(err error) error {
	e, known := asError(err)
	if !known || !c.w.started() {
		return err
	}

	c.sendBackupUpdate(api.BackupUpdate{Error: e})
	return nil
}

func (c *call) sendBackupUpdate(u api.BackupUpdate) {
	if !c.w.started() {
		c.w.Header().Set("Content-Type", api.MediaLines)
		c.setHeaders(c.w.Header())
	}
	_ = json.NewEncoder(flushWriter{c.w}).Encode(u) // a failed write cancels the request's context
}

// backupComparer is an optional part of Backups.
type backupComparer interface {
	// Compare takes a backup, and returns an entry for each pool volume that is not known to equal its snapshot.
	Compare(ctx context.Context) (*api.BackupComparison, []api.BackupVerifyError, error)
}

// compareBackup also verifies the stored data, because nodes compare only its hashes.
func compareBackup(ctx context.Context, b *Backend) (api.BackupUpdate, error) {
	comparer, ok := b.Backups.(backupComparer)
	if !ok {
		return api.BackupUpdate{}, api.NewError(api.CodeConflict, "", "this server cannot compare backups")
	}
	comparison, failed, err := comparer.Compare(ctx)
	if err != nil {
		return api.BackupUpdate{}, err
	}

	result, err := verifyBackups(ctx, b)
	if v := result.Verification; v != nil {
		v.Comparison, v.Errors = comparison, append(failed, v.Errors...)
	}
	return result, err
}
