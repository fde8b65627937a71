package soak

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

func isLedger(j *job) bool { return j.id == "ledger" }

// releaseLedger updates the ledger, which takes a snapshot first.
func releaseLedger(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, isLedger, func(s *spec) { s.Release = m.nextID() })
}

// revertLedgerData reverts the ledger with its data. It waits for the restore, during which the job cannot be changed.
func revertLedgerData(ctx context.Context, m *model, r *rand.Rand) error {
	return m.onJob(r, isLedger, func(j *job) error {
		to, err := m.pickGoodVersion(ctx, r, j)
		if to == nil {
			return err
		}

		s, count := specOf(to)
		m.log("job revert %s %d --data: %+v", j.id, to.Version, s)
		j.budget.lower(0)
		m.ledger.mu.Lock()
		m.ledger.replicated = ""
		m.ledger.mu.Unlock()

		var resp *api.DataRevertResponse
		if err := m.write(ctx, j.namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) (err error) {
			resp, err = c.RevertJobData(ctx, j.id, api.DataRevertRequest{Version: &to.Version}, w)
			return err
		}); err != nil {
			return m.tolerate(err, api.ErrConflict) // there is no snapshot, or the volume is unavailable
		}

		restore, err := m.awaitLedgerRestore(ctx)
		if err != nil {
			return err
		}
		if restore.Phase == state.RestoreCanceled {
			m.log("the restore was canceled: %s", restore.Problem)
			return m.submit(ctx, j, j.spec)
		}

		j.specs = nil // the versions before the restore must not return
		j.expect(s, count)
		j.stable = false
		return m.readSetAside(ctx, resp.Restore.Previous)
	})
}

func (m *model) awaitLedgerRestore(ctx context.Context) (r *api.SnapshotRestoreView, err error) {
	for {
		err := m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
			r, err = c.SnapshotRestore(ctx, ledgerVolume, api.QueryOptions{})
			return err
		})
		if err != nil || r.Phase == state.RestoreDone || r.Phase == state.RestoreCanceled {
			return r, err
		}
		if err := pause.For(ctx, retryInterval); err != nil {
			return nil, fmt.Errorf("I21: the restore is %+v: %w", r, err)
		}
	}
}

// readSetAside records the entries in a snapshot of the ledger. Its node may be unreachable until a fault is healed.
func (m *model) readSetAside(ctx context.Context, snapshot string) error {
	var records []byte
	read := func(ctx context.Context, c *api.Client) error {
		req := api.VolumeExportRequest{Snapshot: snapshot}
		archive, err := c.ExportVolume(ctx, ledgerVolume, req, api.QueryOptions{})
		if err != nil {
			return err
		}
		defer archive.Close() // read-only

		files := tar.NewReader(archive)
		h, err := files.Next()
		for err == nil && h.Name != "records" {
			h, err = files.Next()
		}
		if err == nil {
			records, err = io.ReadAll(files)
		} else if errors.Is(err, io.EOF) { // nothing has been written yet
			err = nil
		}
		return err
	}
	if err := m.eventually(ctx, func() error { return m.try(ctx, read) }); err != nil {
		return fmt.Errorf("I21: read snapshot %s: %w", snapshot, err)
	}

	names := strings.Fields(string(records))
	m.log("the ledger was restored, and snapshot %s has %d entries", snapshot, len(names))
	m.ledger.mu.Lock()
	defer m.ledger.mu.Unlock()
	if m.ledger.setAside == nil {
		m.ledger.setAside = map[string]bool{}
	}
	for _, name := range names {
		m.ledger.setAside[name] = true
	}
	return nil
}
