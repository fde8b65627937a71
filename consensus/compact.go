package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"

	"github.com/drover-io/drover/internal/atomicfile"
)

// compactBatch is the number of bytes that one transaction copies during compaction.
const compactBatch = 4 << 20

// compactLog rewrites the log file if it consists mostly of free pages. bbolt never shrinks a file, so it would
// otherwise stay large after a burst of writes.
func compactLog(path string, cfg Config) error {
	before, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && before.Size() < cfg.compactFrom {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open raft log: %w", err)
	}
	bolt, err := openBolt(path, cfg.LockTimeout, false)
	if err != nil {
		return err
	}
	free := int64(bolt.Stats().FreeAlloc)
	if err := bolt.Close(); err != nil {
		return fmt.Errorf("close raft log %s: %w", path, err)
	}
	if free < before.Size()/2 {
		return nil
	}
	// Compaction is best effort: the agent must start even if there is no disk space for the copy.
	if err := rewriteLog(path, cfg.LockTimeout); err != nil {
		cfg.Logger.Warn("compact raft log", "path", path, "error", err)
		return nil
	}
	if after, err := os.Stat(path); err == nil {
		cfg.Logger.Info("compacted raft log", "path", path, "before", before.Size(), "after", after.Size())
	}
	return nil
}

// rewriteLog copies the pages in use into a new file and renames it over the old one.
func rewriteLog(path string, wait time.Duration) error {
	copied := path + ".compact"
	if err := os.Remove(copied); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := copyLog(copied, path, wait); err != nil {
		return errors.Join(err, os.Remove(copied))
	}
	if err := os.Rename(copied, path); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

func copyLog(dstPath, srcPath string, wait time.Duration) error {
	src, err := bbolt.Open(srcPath, 0o600, boltOptions(wait))
	if err != nil {
		return err
	}
	dst, err := bbolt.Open(dstPath, 0o600, boltOptions(wait))
	if err != nil {
		return errors.Join(err, src.Close())
	}
	return errors.Join(bbolt.Compact(dst, src, compactBatch), dst.Sync(), dst.Close(), src.Close())
}
