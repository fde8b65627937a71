package runtime

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/runtime/tasklog"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// minTrimPause is the shortest interval between log trims, even under heavy output.
const minTrimPause = 200 * time.Millisecond

// minIndexLimit is the size that a stream's index may reach even if the log's own limit is lower.
const minIndexLimit = 16 << 20

// logLimit holds the maximum size of a log file and the additional bytes that are freed when it is exceeded. This
// mimics dropping the oldest of MaxFiles rotated files.
type logLimit struct {
	maxSize int64
	extra   int64
}

func logLimitOf(c state.LogConfig) logLimit {
	file := int64(max(c.MaxFileSizeMB, 1)) << 20
	keep := int64(max(c.MaxFiles, 1)) * file
	return logLimit{maxSize: keep, extra: min(file, keep/2)}
}

// trimLogsLoop keeps log files within their limits until ctx is canceled. It runs more often when they grow fast.
func (r *Runner) trimLogsLoop(ctx context.Context) {
	sizes, last := map[string]int64{}, time.Now()
	wait := r.cfg.TrimEvery
	for pause.For(ctx, wait) == nil {
		now := time.Now()
		sizes, wait = r.trimAll(ctx, sizes, now.Sub(last))
		last = now
	}
}

// trimAll trims every log file once. It returns their sizes and the delay until the next pass, which is short enough
// that no file can reach twice its limit.
func (r *Runner) trimAll(
	ctx context.Context, old map[string]int64, since time.Duration,
) (map[string]int64, time.Duration) {
	r.mu.Lock()
	allocs := make([]*alloc, 0, len(r.allocs))
	for _, a := range r.allocs {
		allocs = append(allocs, a)
	}
	r.mu.Unlock()
	sizes, wait := map[string]int64{}, r.cfg.TrimEvery
	var failure error
	for _, a := range allocs {
		if rec := a.record(); rec == nil || rec.Ended {
			continue
		}
		err := a.trimLogs(func(path string, size int64, limit logLimit) {
			sizes[path] = size
			if grown := size - old[path]; grown > 0 && since > 0 {
				wait = min(wait, time.Second)
				wait = min(wait, time.Duration(float64(since)*float64(limit.maxSize)/float64(grown)/2))
			}
		})
		failure = errors.Join(failure, err)
	}

	condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "trim task logs", failure)
	return sizes, max(wait, minTrimPause)
}

// trimLogs trims the log files of one allocation and calls visit for each.
func (a *alloc) trimLogs(seen func(path string, size int64, limit logLimit)) (failure error) {
	rec := a.record()
	for _, t := range rec.group().Tasks {
		if rec.Tasks[t.Name].Runs == 0 || t.LogConfig.Disabled {
			continue
		}
		limit := logLimitOf(t.LogConfig)
		l := a.taskLog(t.Name)
		for s, path := range l.paths {
			size, err := l.trim(tasklog.Stream(s), limit, punchHole)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				a.log.Warn("cannot trim log file", "file", path, "error", err)
				failure = fmt.Errorf("allocation %s: %w", a.id, err)
			}
			seen(path, size, limit)
		}
	}
	return failure
}

// trim keeps one stream and its index within their limits, and returns the stream's size. It also reports why the
// index is not being updated.
func (l *taskLog) trim(s tasklog.Stream, limit logLimit, punch func(*os.File, int64, int64) error) (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	size := l.index.Sizes()[s]
	excess, err := l.index.Excess(s, max(limit.maxSize, minIndexLimit))
	if excess > 0 && size-excess < limit.maxSize {
		limit = logLimit{maxSize: size - excess}
	}

	if size-max(l.trimmed[s], l.index.Base()[s]) > limit.maxSize {
		l.sampleLocked() // trimming changes the modification time
		_, trimErr := trimFile(l.dir, l.rel[s], limit, punch)
		if rewritten := (rewrittenError{}); errors.As(trimErr, &rewritten) {
			l.index.Shift(s, rewritten.cut)
			l.setSentinel(s)
			l.saveLocked()
		}
		err = errors.Join(err, trimErr, l.trimIndex(s))
	} else if l.index.Base()[s] > l.trimmed[s] {
		err = errors.Join(err, l.trimIndex(s))
	}

	if indexErr := errs.First(l.statErr, l.saveErr); indexErr != nil {
		err = errors.Join(err, fmt.Errorf("record the times of log lines: %w", indexErr))
	}
	return size, err
}

// trimIndex drops the marks of output that is no longer in the file.
func (l *taskLog) trimIndex(s tasklog.Stream) error {
	first, _, err := l.readAt(s, 0, l.index.Sizes()[s], 0)
	if err == nil {
		err = l.index.Trim(s, first)
	}
	if err == nil {
		l.trimmed[s] = first
	}
	return err
}

// rewrittenError reports that a file was trimmed by moving its content cut bytes towards the start.
type rewrittenError struct{ cut int64 }

func (rewrittenError) Error() string {
	return errNoHoles.Error() + ": rewrote the file with its last part"
}

// errNoHoles means that the file system cannot punch holes.
var errNoHoles = errors.New("the file system does not support hole punching")

// trimFile frees the start of a log file that exceeds its limit, and returns the file's size. Writers append
// independently, so no new output is lost.
func trimFile(dir, rel string, limit logLimit, punch func(f *os.File, from, to int64) error) (int64, error) {
	info, err := os.Lstat(filepath.Join(dir, rel)) // fast path for small files; Open below rejects symbolic links
	if err != nil {
		return 0, err
	}
	if info.Mode().IsRegular() && info.Size() <= limit.maxSize {
		return info.Size(), nil
	}
	f, err := safefs.Open(dir, rel, unix.O_RDWR|unix.O_APPEND, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return 0, err
	}
	if st.Size <= limit.maxSize {
		return st.Size, nil
	}
	first, err := firstData(f, st.Size)
	if err != nil || st.Size-first <= limit.maxSize {
		return st.Size, err
	}
	block := max(int64(st.Blksize), 4096)
	to := (st.Size - limit.maxSize + limit.extra) / block * block
	if to <= first {
		return st.Size, nil
	}
	err = punch(f, first, to)
	if errors.Is(err, errNoHoles) {
		return 0, copyTail(f, to)
	}
	return st.Size, err
}

// punchHole frees the blocks between two offsets and leaves the file's size as it is.
func punchHole(f *os.File, from, to int64) error {
	err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, from, to-from)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return errNoHoles
	}
	if err != nil {
		return fmt.Errorf("free the start of the file: %w", err)
	}
	return nil
}

// copyTail is the fallback for file systems without holes. It reads the tail into memory, truncates the file and
// appends the tail again. Lines that are written concurrently precede the tail. On success it returns a rewrittenError.
func copyTail(f *os.File, from int64) error {
	tail, err := io.ReadAll(io.NewSectionReader(f, from, 1<<62))
	if err != nil {
		return err
	}
	end := from + int64(len(tail))
	tail = tail[bytes.IndexByte(tail[:min(len(tail), maxLine)], '\n')+1:]

	if err := f.Truncate(0); err != nil {
		return err
	}
	if _, err := f.Write(tail); err != nil {
		return err
	}
	newEnd, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	if len(tail) == 0 {
		newEnd = 0 // an empty write does not move the position
	}
	return rewrittenError{cut: max(0, end-newEnd)}
}
