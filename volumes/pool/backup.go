package pool

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/drover-io/drover/internal/errs"
)

// MountAll is like MountSnapshot for the present state of distinct volumes, at one instant. It freezes them, because a
// file could otherwise have its new times and its old contents. It returns the mount points in the order of ids. Call
// UnmountSnapshot for each volume, also after an error.
func (p *Pool) MountAll(ctx context.Context, ids []string, handle string) (dirs []string, err error) {
	if err := CheckName(handle); err != nil {
		return nil, err
	}

	err = p.withParts(ctx, ids, Snapshot{Kind: transient}, func(parts []*part) error {
		if err := p.freezeForBackup(ctx, parts); err != nil {
			return err
		}

		for _, t := range parts {
			if err := p.checkIntact(t.dir); err != nil {
				return fmt.Errorf("volume %s: %w", t.ID, err)
			}
			p.endLineageIfCrashed(t.ID, t.clone.Name())
			dir, err := p.mountClone(ctx, t.clone, reader{t.ID, handle})
			if err != nil {
				return err
			}
			dirs = append(dirs, dir)
		}
		return nil
	})
	return dirs, err
}

// Lineage identifies a period in which a volume changes only through its mounted file system. If it is the same before
// one call of MountAll and after another, files with the same inode and change time in both have the same contents. A
// restore, a failover, a repair, a crash of the file system and a new Pool each start another lineage.
func (p *Pool) Lineage(id string) string {
	lineage, _ := p.lineages.LoadOrStore(id, newID())
	return lineage.(string)
}

// endLineageIfCrashed ends a volume's lineage unless its image was frozen or cleanly unmounted.
func (p *Pool) endLineageIfCrashed(id, image string) {
	if !p.cfg.Simulated && needsRecovery(image) {
		p.lineages.Delete(id)
	}
}

// needsRecovery reports whether the journal of an ext4 image may have to be replayed.
func needsRecovery(image string) bool {
	const incompatOffset, incompatRecover = 1024 + 0x60, 0x4
	f, err := os.Open(image)
	if err != nil {
		return true
	}
	defer f.Close() // read-only

	var features [1]byte
	_, err = f.ReadAt(features[:], incompatOffset)
	return err != nil || features[0]&incompatRecover != 0
}

// freezeForBackup updates the clones of mounted volumes while no write is in progress.
func (p *Pool) freezeForBackup(ctx context.Context, parts []*part) error {
	mounted := slices.DeleteFunc(slices.Clone(parts), func(t *part) bool { return !t.Mounted })
	if len(mounted) == 0 {
		return nil
	}

	// Writers wait for what the freeze has to flush. Repeating this step does not catch up with a fast writer, and
	// fragments the image.
	for _, t := range mounted {
		if err := p.flush(t.ID, t.live.Name()); err != nil {
			return fmt.Errorf("volume %s: %w", t.ID, errs.First(p.checkIntact(t.dir), err))
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return p.cloneFrozen(ctx, mounted)
}
