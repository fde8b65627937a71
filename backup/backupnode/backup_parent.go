package backupnode

import (
	"context"
	"fmt"

	"github.com/drover-io/drover/backup/restic"
)

// lastBackup is the newest restic snapshot that this agent has saved of a pool volume.
type lastBackup struct {
	lineage  string // see pool.Pool.Lineage
	snapshot string
	parent   string // remains the previous snapshot if the leader fails to record the new one
}

// parentFor returns previous if restic may skip the files that have the same times as in that snapshot, or else "".
func (l lastBackup) parentFor(lineage, previous string) string {
	known := previous == l.snapshot || previous == l.parent
	if lineage == "" || lineage != l.lineage || !known {
		return ""
	}
	return previous
}

// compare returns an error unless a restic snapshot has the contents of dir, which must not have changed. It saves dir
// again without a parent, which hashes every byte and uploads only what differs. The leader deletes that snapshot.
func (b *Backups) compare(ctx context.Context, t *transfer, r *restic.Repository, dir string,
	saved restic.Summary) error {
	progress := func(done, _ int64) { t.advance(saved.Bytes+done, 0) }
	full, err := r.Backup(ctx, restic.Source{Dir: dir, Progress: progress})
	if err != nil {
		return err
	}

	count, first, err := r.Diff(ctx, saved.Snapshot, full.Snapshot)
	if err != nil || count == 0 {
		return err
	}

	// The cause is unknown, so no volume keeps its parent. Users who see the error may lack access to file names.
	clear(b.last)
	b.m.Log.Error("a backup differs from its snapshot", "volume", t.state.Key, "files", count, "first", first)
	return fmt.Errorf("the backup of %s differs from its snapshot in %d of its files, and earlier backups may too; "+
		"the next backup reads all files", t.state.Key, count)
}
