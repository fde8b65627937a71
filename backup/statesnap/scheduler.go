package statesnap

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	// checkInterval is how often the scheduler checks whether a snapshot is due.
	checkInterval = 10 * time.Second
	// retryDelay is how long the scheduler waits after a failed snapshot.
	retryDelay = time.Minute
	// maxMisdated is the number of additional snapshots that are kept while the agent may have started with a wrong
	// clock. The next regular snapshot deletes them.
	maxMisdated = 3
	// timeLayout formats the UTC time in a file name.
	timeLayout = "20060102T150405Z"
)

// namePattern matches the names of scheduled snapshots. Other files in the directory are never counted or removed.
var namePattern = regexp.MustCompile(`^drover-([0-9]{8}T[0-9]{6}Z)-([0-9]{1,20})\.snap$`)

// Scheduler takes scheduled snapshots on one server. Every server snapshots its own applied state, so snapshots survive
// the loss of any server and do not depend on leadership.
type Scheduler struct {
	// Config returns the agent's current configuration.
	Config func() config.Config
	// Snapshot returns the state to save.
	Snapshot func() *state.Snapshot
	// UpToDate reports whether the state is recent enough to save. Saving stale state would evict a newer snapshot.
	UpToDate func() bool
	// Writable returns an error if the disk of the data directory is nearly full.
	Writable func() error
	// OnFailure is called for every failed snapshot.
	OnFailure  func()
	Conditions *condition.Set
	Log        hclog.Logger

	mu        sync.Mutex
	failedAt  time.Time // time of the last failure
	lastError string    // message of the last failure; "" after a success
	failures  int

	taken   string    // path of the last snapshot; owned by Run
	takenAt time.Time // has a monotonic clock reading
}

// Run takes snapshots as they become due, until ctx is canceled. Failures are logged, counted and retried.
func (s *Scheduler) Run(ctx context.Context) error {
	for {
		cfg := s.Config()
		if due, err := s.due(cfg, time.Now()); err != nil {
			s.fail(err)
		} else if due && s.UpToDate() {
			s.take(cfg)
		}
		s.reportCondition(cfg)
		if err := pause.For(ctx, checkInterval); err != nil {
			return err
		}
	}
}

// reportCondition sets SnapshotsFailing while snapshots are enabled and the last attempt has failed.
func (s *Scheduler) reportCondition(cfg config.Config) {
	s.mu.Lock()
	defer s.mu.Unlock()

	var err error
	if s.lastError != "" && cfg.Server.Snapshots.Interval > 0 {
		err = errors.New(s.lastError)
	}
	s.Conditions.Retain(state.ConditionSnapshotsFailing, cfg.BackupDir())
	s.Conditions.Observe(state.ConditionSnapshotsFailing, cfg.BackupDir(), err)
}

// due reports whether the newest file is older than the interval. It relies on the files rather than on memory, so
// frequent restarts neither skip nor duplicate snapshots.
func (s *Scheduler) due(cfg config.Config, now time.Time) (bool, error) {
	interval := cfg.Server.Snapshots.Interval
	if interval <= 0 {
		return false, nil
	}
	s.mu.Lock()
	failedAt := s.failedAt
	s.mu.Unlock()
	if !failedAt.IsZero() { // only a successful attempt clears the failure
		return now.Sub(failedAt) >= min(retryDelay, interval), nil
	}
	files, err := listBackups(cfg.BackupDir())
	if err != nil {
		return false, err
	}
	return !slices.ContainsFunc(files, func(f api.SnapshotFile) bool {
		age := now.Sub(time.Unix(0, f.Confirmed))
		if f.Path == s.taken { // a step of the clock must not add a snapshot, which would displace an older one
			age = now.Sub(s.takenAt)
		}
		return 0 <= age && age < interval // ignore future times, left by a clock that was set back
	}), nil
}

// take writes one snapshot and prunes old ones.
func (s *Scheduler) take(cfg config.Config) {
	dir := cfg.BackupDir()
	if diskErr := s.Writable(); diskErr != nil && strings.HasPrefix(dir, cfg.DataDir) {
		s.fail(fmt.Errorf("snapshot skipped: %w", diskErr)) // the remaining space is reserved for the Raft log
		return
	}
	retain := cfg.Server.Snapshots.Retain
	if s.taken == "" && hasGap(dir, 2*cfg.Server.Snapshots.Interval, time.Now()) {
		retain += maxMisdated
	}

	file, created, err := writeBackup(dir, s.Snapshot(), time.Now())
	if err == nil {
		err = pruneBackups(dir, retain, time.Now())
	}
	if err != nil {
		s.fail(err)
		return
	}
	s.mu.Lock()
	s.failedAt, s.lastError = time.Time{}, ""
	s.mu.Unlock()
	s.taken, s.takenAt = file.Path, time.Now()
	if created {
		s.Log.Info("snapshot saved", "file", filepath.Join(dir, file.Name), "index", file.Index, "bytes", file.Bytes)
	} else {
		s.Log.Debug("snapshot skipped because the state is unchanged", "newest", filepath.Join(dir, file.Name))
	}
}

// hasGap reports whether no snapshot was confirmed in the period before now.
func hasGap(dir string, period time.Duration, now time.Time) bool {
	files, _ := listBackups(dir) // writeBackup reports the error
	return !slices.ContainsFunc(files, func(f api.SnapshotFile) bool {
		age := now.Sub(time.Unix(0, f.Confirmed))
		return 0 <= age && age < period
	})
}

func (s *Scheduler) fail(err error) {
	s.Log.Error("scheduled snapshot failed", "error", err, "again_in", retryDelay)
	s.OnFailure()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failedAt, s.lastError = time.Now(), err.Error()
	s.failures++
}

// writeBackup atomically saves a snapshot under a new name. If the newest file has identical content, it updates that
// file's modification time instead, and created is false.
func writeBackup(dir string, snap *state.Snapshot, now time.Time) (file api.SnapshotFile, created bool, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return file, false, err
	}
	part := filepath.Join(dir, "drover.part") // overwrites any leftover from a crash
	defer func() {
		if rerr := os.Remove(part); rerr != nil && !errors.Is(rerr, fs.ErrNotExist) {
			err = errors.Join(err, rerr)
		}
	}()
	sum, index, err := writeVerified(part, snap)
	if err != nil {
		return file, false, err
	}
	files, err := listBackups(dir)
	if err != nil {
		return file, false, err
	}
	if len(files) > 0 {
		newest := filepath.Join(dir, files[0].Name)
		if have, err := fileChecksum(newest); err == nil && bytes.Equal(have, sum) {
			return files[0], false, os.Chtimes(newest, now, now)
		}
	}

	_ = os.Chtimes(part, now, now) // on failure, the file keeps the time of its file system
	name := fmt.Sprintf("drover-%s-%d.snap", now.UTC().Format(timeLayout), index)
	if err := errors.Join(os.Rename(part, filepath.Join(dir, name)), atomicfile.SyncDir(dir)); err != nil {
		return file, false, err
	}
	file, err = statBackup(dir, name)
	return file, true, err
}

// writeVerified writes and syncs a snapshot, then reads it back as a restore would. It returns the checksum and the
// index.
func writeVerified(path string, snap *state.Snapshot) (sum []byte, index uint64, err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600) // jobs may contain secrets
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	hash := sha256.New()
	if err := snap.Backup(io.MultiWriter(f, hash)); err != nil {
		return nil, 0, fmt.Errorf("write %s: %w", path, err)
	}
	if err := f.Sync(); err != nil {
		return nil, 0, fmt.Errorf("write %s: %w", path, err)
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, 0, err
	}
	restored, err := state.ReadSnapshot(f)
	if err != nil {
		return nil, 0, fmt.Errorf("verify %s: %w", path, err)
	}
	return hash.Sum(nil), restored.Index(), nil
}

func fileChecksum(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // the file is only read
	hash := sha256.New()
	_, err = io.Copy(hash, f)
	return hash.Sum(nil), err
}

// listBackups returns the scheduled snapshots in dir, newest first. A missing directory counts as empty.
func listBackups(dir string) ([]api.SnapshotFile, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var files []api.SnapshotFile
	for _, e := range entries {
		if !e.Type().IsRegular() || !namePattern.MatchString(e.Name()) {
			continue
		}
		file, err := statBackup(dir, e.Name())
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed concurrently
		}
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	slices.SortFunc(files, func(a, s api.SnapshotFile) int {
		return cmp.Or(cmp.Compare(s.Time, a.Time), cmp.Compare(s.Index, a.Index))
	})
	return files, nil
}

func statBackup(dir, name string) (api.SnapshotFile, error) {
	info, err := os.Stat(filepath.Join(dir, name))
	if err != nil {
		return api.SnapshotFile{}, err
	}
	m := namePattern.FindStringSubmatch(name)
	at, err := time.Parse(timeLayout, m[1])
	if err != nil {
		return api.SnapshotFile{}, fmt.Errorf("snapshot %s: %w: remove or rename the file", name, err)
	}
	index, err := strconv.ParseUint(m[2], 10, 64)
	if err != nil {
		return api.SnapshotFile{}, fmt.Errorf("snapshot %s: %w: remove or rename the file", name, err)
	}
	return api.SnapshotFile{
		Name: name, Path: filepath.Join(dir, name), Index: index, Time: at.UnixNano(),
		Confirmed: max(at.UnixNano(), info.ModTime().UnixNano()), Bytes: info.Size(),
	}, nil
}

// pruneBackups keeps the newest retain snapshots and removes the rest. Files dated in the future, by a clock that was
// later set back, are removed first.
func pruneBackups(dir string, retain int, now time.Time) error {
	files, err := listBackups(dir)
	if err != nil {
		return err
	}
	slices.SortStableFunc(files, func(a, s api.SnapshotFile) int {
		return cmp.Compare(btoi(a.Time > now.UnixNano()), btoi(s.Time > now.UnixNano()))
	})
	var errs []error
	for _, f := range files[min(retain, len(files)):] {
		errs = append(errs, os.Remove(f.Path))
	}
	return errors.Join(errs...)
}

func btoi(s bool) int {
	if s {
		return 1
	}
	return 0
}

// Stats returns the time of the newest snapshot and the number and total size of the files.
func (s *Scheduler) Stats() (newest time.Time, count int, size int64) {
	files, err := listBackups(s.Config().BackupDir())
	if err != nil || len(files) == 0 {
		return newest, 0, 0
	}
	for _, f := range files {
		size += f.Bytes
	}
	return time.Unix(0, files[0].Confirmed), len(files), size
}

// Status returns the schedule, the snapshot files and the failures so far.
func (s *Scheduler) Status() (*api.SnapshotFiles, error) {
	cfg := s.Config()
	files, err := listBackups(cfg.BackupDir())
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return &api.SnapshotFiles{
		Directory: cfg.BackupDir(), Interval: cfg.Server.Snapshots.Interval, Retain: cfg.Server.Snapshots.Retain,
		Files: files, LastError: s.lastError, Failures: s.failures,
	}, nil
}
