package restic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Progress receives the bytes that have been processed, and their total as far as it is known. It must not block.
type Progress func(done, total int64)

// Source is what a backup saves: a directory or a stream.
type Source struct {
	Dir  string // its entries become the root of the snapshot; it must not be empty
	Live bool   // files that are deleted from Dir meanwhile are no error

	Stdin io.Reader // Backup waits for a pending Read
	Name  string    // of the file that has the content of Stdin

	Tags     []string
	Parent   string   // a snapshot whose unchanged files are not read again; without it, all files are read
	Progress Progress // may be nil
}

// Summary is the result of a backup.
type Summary struct {
	Snapshot string
	Bytes    int64 // the size of the files
	Uploaded int64 // bytes of new data; before restic 0.17, they are counted before compression
}

// Backup saves a snapshot.
func (r *Repository) Backup(ctx context.Context, src Source) (Summary, error) {
	before, err := r.SnapshotIDs(ctx)
	if err != nil {
		return Summary{}, err
	}

	var summary message
	start := time.Now()
	err = r.run(ctx, command{
		args: src.args(before), dir: src.Dir, stdin: src.Stdin, stdout: follow(src.Progress, &summary),
		excuse: func(m message) bool { return m.During == "scan" || src.vanished(m.Item, start) },
	})
	if err != nil {
		return Summary{}, err
	}

	// Version 0.14 reports an abbreviated ID.
	after, err := r.SnapshotIDs(ctx)
	if err != nil {
		return Summary{}, err
	}
	for _, id := range after {
		if summary.Snapshot != "" && strings.HasPrefix(id, summary.Snapshot) && !slices.Contains(before, id) {
			return Summary{id, summary.Processed, cmp.Or(summary.Packed, summary.Added)}, nil
		}
	}
	return Summary{}, fmt.Errorf("restic backup: the repository lacks the new snapshot %q", summary.Snapshot)
}

func (s Source) args(snapshots []string) []string {
	args := []string{"backup", "--json", "--host=drover"}
	for _, tag := range s.Tags {
		args = append(args, "--tag="+tag)
	}

	if slices.Contains(snapshots, s.Parent) {
		args = append(args, "--parent="+s.Parent)
	} else {
		args = append(args, "--force") // restic would choose a parent by the times that nodes wrote
	}

	if s.Stdin != nil {
		return append(args, "--stdin", "--stdin-filename="+s.Name)
	}
	return append(args, ".")
}

// vanished reports whether a file of a live source is gone, or has been created again since start.
func (s Source) vanished(path string, start time.Time) bool {
	if !s.Live || path == "" {
		return false
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.Dir, path)
	}

	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BTIME, &st); err != nil {
		return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP)
	}
	return time.Unix(st.Btime.Sec, int64(st.Btime.Nsec)).After(start)
}

// follow returns the writer for the JSON output of a backup or a restore.
func follow(progress Progress, summary *message) io.Writer {
	return &lineWriter{line: func(line []byte) {
		var m message
		if json.Unmarshal(line, &m) != nil {
			return
		}
		if m.Type == "summary" {
			*summary = m
		}
		if progress != nil {
			done := max(m.Done, m.Restored, m.Processed)
			progress(done, max(done, m.Total))
		}
	}}
}

// Restore writes the files of a snapshot into dir, where it leaves a part of them if it fails. progress may be nil, and
// is not called before restic 0.16.
func (r *Repository) Restore(ctx context.Context, snapshot, dir string, progress Progress) error {
	p, err := Find()
	if err != nil {
		return err
	}
	if err := r.checkSnapshot(ctx, snapshot); err != nil {
		return err
	}

	args := []string{"restore", "--no-lock", "--json", "--target=" + dir, snapshot}
	if p.Sparse() {
		args = append(args, "--sparse")
	}
	return r.run(ctx, command{args: args, stdout: follow(progress, new(message))})
}

// Dump writes one file of a snapshot to w.
func (r *Repository) Dump(ctx context.Context, snapshot, file string, w io.Writer) error {
	if err := r.checkSnapshot(ctx, snapshot); err != nil {
		return err
	}
	args := []string{"dump", "--no-lock", snapshot, filepath.Join("/", file)}
	return r.run(ctx, command{args: args, stdout: w, failed: ErrDamaged})
}

// checkSnapshot fails at once for a missing snapshot, which restic would keep asking for.
func (r *Repository) checkSnapshot(ctx context.Context, id string) error {
	ids, err := r.SnapshotIDs(ctx)
	if err == nil && !slices.Contains(ids, id) {
		return fmt.Errorf("%w: it lacks the snapshot %.8q", ErrDamaged, id)
	}
	return err
}
