package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/internal/logindex"
	"github.com/drover-io/drover/runtime/tasklog"
)

const (
	// quietSampleInterval is how often all logs are checked. It is the largest error of a line's time.
	quietSampleInterval = 400 * time.Millisecond
	// maxWatchAge is how often a log is sampled although its watch reports no change.
	maxWatchAge = time.Minute
	// activePeriod is how long a log is sampled more often after its task has started or written.
	activePeriod = 5 * time.Second
	// activeSamples is the number of samples per quietSampleInterval that the active logs share. Each gets between
	// minActiveSamples and maxActiveSamples.
	activeSamples, minActiveSamples, maxActiveSamples = 160, 2, 8
	// indexSaveInterval is the shortest interval between writes of a task's new marks.
	indexSaveInterval = time.Second
)

// taskLog is the pair of log files of a task, with their index.
type taskLog struct {
	dir   string    // of the allocation
	rel   [2]string // by tasklog.Stream
	paths [2]string

	mu       sync.Mutex // also held while a file is trimmed
	index    *logindex.Index
	activeAt time.Time
	savedAt  time.Time
	saveErr  error
	statErr  error
	trimmed  tasklog.Offsets // up to where the index has been trimmed
	sampled  [2]logindex.File

	verified   [2]logindex.File // the last samples that detectOverwrite has checked
	verifiedAt [2]time.Time

	watch     *fileWatch // replaces the samples while the log is not active
	watchedAt time.Time
}

// taskLog returns the log of a task. The first call loads the index and adds the output that it lacks.
func (a *alloc) taskLog(task string) *taskLog {
	a.mu.Lock()
	defer a.mu.Unlock()
	if l := a.taskLogs[task]; l != nil {
		return l
	}

	l := &taskLog{dir: a.dir, rel: [2]string{logPath(task, Stdout), logPath(task, Stderr)}}
	l.paths = [2]string{filepath.Join(a.dir, l.rel[0]), filepath.Join(a.dir, l.rel[1])}
	files, statErr := l.stat()
	index, err := logindex.Open(filepath.Join(a.dir, marksName), task, files, a.rebooted)
	if err := errors.Join(statErr, err); err != nil {
		a.log.Warn("cannot read a log index; earlier output gets approximate times", "task", task, "error", err)
	}
	if a.rebooted {
		index.SetSentinel(tasklog.Stdout, 0)
		index.SetSentinel(tasklog.Stderr, 0)
	}
	l.index = index
	l.sampleLocked()

	if a.taskLogs == nil {
		a.taskLogs = map[string]*taskLog{}
	}
	a.taskLogs[task] = l
	return l
}

// eachLog calls visit for every task on this node that has a log.
func (r *Runner) eachLog(visit func(rec *record, task string, l *taskLog)) {
	r.mu.Lock()
	allocs := slices.AppendSeq(make([]*alloc, 0, len(r.allocs)), maps.Values(r.allocs))
	r.mu.Unlock()

	for _, a := range allocs {
		rec := a.record()
		if rec == nil {
			continue
		}
		for i := range rec.group().Tasks {
			if t := &rec.group().Tasks[i]; rec.Tasks[t.Name].Runs > 0 && !t.LogConfig.Disabled {
				visit(rec, t.Name, a.taskLog(t.Name))
			}
		}
	}
}

// sampleLogsLoop records when the logs grow, until ctx is canceled.
func (r *Runner) sampleLogsLoop(ctx context.Context) {
	defer r.eachLog(func(_ *record, _ string, l *taskLog) { l.flush() })
	watcher := r.openLogWatcher()
	defer watcher.Close()
	timer := time.NewTimer(0)
	defer timer.Stop()
	sleep := func(d time.Duration) (undisturbed bool) {
		timer.Reset(d)
		select {
		case <-timer.C:
			return true
		case <-r.runStarted:
		case <-ctx.Done():
		}
		return false
	}

	for ctx.Err() == nil {
		active, interval, allWatched := r.pollLogs(watcher)
		if allWatched && interval < r.cfg.TrimEvery {
			for start := time.Now(); sleep(pause.Align(interval)) && !watcher.Poll(); {
				if time.Since(start) >= r.cfg.TrimEvery {
					break
				}
			}
			continue
		}

		samples := 1
		if len(active) > 0 {
			samples = min(max(activeSamples/len(active), minActiveSamples), maxActiveSamples)
		}
		for i := 1; sleep(interval/time.Duration(samples)) && i < samples; i++ {
			for _, l := range active {
				l.poll(false)
			}
		}
	}
}

// pollLogs polls the logs that may have changed. It returns the active ones, the time until the next call, and whether
// the watcher covers all logs that can still grow.
func (r *Runner) pollLogs(watcher *fileWatcher) (active []*taskLog, interval time.Duration, allWatched bool) {
	interval, allWatched = r.cfg.TrimEvery, true
	watcher.Poll()
	r.eachLog(func(rec *record, _ string, l *taskLog) {
		if !rec.Ended {
			interval = quietSampleInterval
			if l.watched(watcher) {
				return
			}
			allWatched = false
		}
		if l.poll(rec.Ended) {
			active = append(active, l)
		}
	})
	return active, interval, allWatched
}

// openLogWatcher returns nil if the logs cannot be watched, in which case all of them are sampled.
func (r *Runner) openLogWatcher() *fileWatcher {
	if !r.cfg.WatchLogs {
		return nil
	}
	w, err := openFileWatcher()
	if err != nil {
		r.log.Info("polling task logs, which uses more CPU; check fs.inotify.max_user_instances", "reason", err)
	}
	return w
}

// watched reports whether the log needs no poll, because its files have not changed since the last one. It starts to
// watch a log that is no longer active.
func (l *taskLog) watched(w *fileWatcher) bool {
	if w == nil || !l.mu.TryLock() {
		return false
	}
	defer l.mu.Unlock()

	if time.Since(l.activeAt) < activePeriod || l.index.Unsaved() || l.statErr != nil {
		return false
	}
	until, watching := l.watch.Quiet()
	if watching && time.Since(l.watchedAt) < maxWatchAge {
		return true
	}

	l.index.Unchanged(until)
	l.watch.Stop()
	watch := w.Add(l.paths[:]...)
	if watch != nil {
		l.sampleLocked() // covers what was written before the watch
	}
	l.watch, l.watchedAt = watch, time.Now()
	return false
}

// poll samples the log unless its allocation has ended, saves the index when that is due, and reports whether the log
// is active. It does not wait for a trim, which would delay the samples of other logs.
func (l *taskLog) poll(ended bool) (active bool) {
	if !l.mu.TryLock() {
		return !ended
	}
	defer l.mu.Unlock()

	if !ended {
		l.sampleFiles(logVerifyInterval)
	}
	if l.index.Unsaved() && time.Since(l.savedAt) >= indexSaveInterval {
		l.saveLocked()
	}
	return !ended && time.Since(l.activeAt) < activePeriod
}

// stat returns the state of the files. A missing file is empty.
func (l *taskLog) stat() (files [2]logindex.File, err error) {
	for s, path := range slices.Backward(l.paths[:]) { // if both are written meanwhile, stdout comes first
		var st unix.Stat_t
		err := unix.Lstat(path, &st)
		if errors.Is(err, fs.ErrNotExist) {
			err = errs.First(adoptLog(l.dir, l.rel[s]), unix.Lstat(path, &st))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return files, &fs.PathError{Op: "stat", Path: path, Err: err}
		}
		if st.Mode&unix.S_IFMT == unix.S_IFREG {
			files[s] = logindex.File{Size: st.Size, ModTime: st.Mtim.Nano()}
		}
	}
	return files, nil
}

func (l *taskLog) sampleLocked() { l.sampleFiles(0) }

// sampleFiles updates the index. It does not check a long file that has grown if the last check is newer than maxAge.
// The checksums of that check still reveal an overwrite to the next, and every read includes one. A file that was
// ever truncated is always checked, or readers would keep being given sizes of output that has been replaced.
func (l *taskLog) sampleFiles(maxAge time.Duration) {
	var files [2]logindex.File
	files, l.statErr = l.stat()
	if l.statErr != nil {
		return
	}

	until, _ := l.watch.Quiet()
	l.index.Unchanged(until)

	now := time.Now()
	for s, file := range files {
		head, _ := l.index.Checksums(tasklog.Stream(s))
		looksAppended := file == l.sampled[s] || l.index.Growth(tasklog.Stream(s), file) > 0
		onlyAppends := looksAppended && l.index.Truncated()[s] == 0
		canWait := onlyAppends && head.Size == logChecksumSize && now.Sub(l.verifiedAt[s]) < maxAge
		if file != l.verified[s] && !canWait {
			l.detectOverwrite(tasklog.Stream(s), file)
			l.verified[s], l.verifiedAt[s] = file, now
		}
	}
	l.sampled = files
	if l.index.Sample(now, files) {
		l.activeAt = now
	}
}

func (l *taskLog) saveLocked() { l.savedAt, l.saveErr = time.Now(), l.index.Save() }

// sample brings the index up to date, and returns the offsets at which the files start and end.
func (l *taskLog) sample() (base, sizes tasklog.Offsets) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sampleLocked()
	return l.index.Base(), l.index.Sizes()
}

// flush samples the log and saves the index.
func (l *taskLog) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sampleLocked()
	l.savedAt, l.saveErr = time.Now(), l.index.Flush()
}

// markRunStart records that further output belongs to the task's current run.
func (t *task) markRunStart() {
	l, run := t.a.taskLog(t.name), t.record().Runs
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sampleLocked()
	l.setSentinel(tasklog.Stdout)
	l.setSentinel(tasklog.Stderr)
	l.index.StartRun(logindex.Run{Number: run, Start: l.index.Sizes()})
	l.activeAt = time.Now()
	l.saveErr = l.index.Save()

	select {
	case t.a.r.runStarted <- struct{}{}:
	default:
	}
}

// latestRun returns the offsets between which the latest run has written, as last sampled.
func (l *taskLog) latestRun() (start, end tasklog.Offsets) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if runs := l.index.Runs(); len(runs) > 0 {
		start = runs[len(runs)-1].Start
	}
	return start, l.index.Sizes()
}

// Since returns the offset of the first line whose time is not before at, or the end of the log if there is none.
func (l *LogReader) Since(at time.Time) (int64, error) {
	first, end, err := l.Range()
	if err != nil {
		return 0, err
	}

	l.log.mu.Lock()
	l.log.sampleLocked()
	offset, err := l.log.index.Since(l.stream, at)
	l.log.mu.Unlock()
	if err != nil {
		return 0, fmt.Errorf("read log index: %w", err)
	}
	if offset <= first || offset >= end {
		return max(first, min(offset, end)), nil
	}

	lineStart, err := l.TailBefore(offset+1, 1) // a sample can end within a line
	if run, _ := l.log.latestRun(); run[l.stream] <= offset {
		lineStart = max(lineStart, run[l.stream])
	}
	return lineStart, err
}

// Previous returns the offsets of the output of the run before the latest, or of the only run if the task is waiting
// for a restart. It returns ErrNotFound if there was no such run or its offsets are no longer known.
func (l *LogReader) Previous() (from, to int64, err error) {
	l.log.mu.Lock()
	defer l.log.mu.Unlock()
	runs := l.log.index.Runs()
	if len(runs) == 1 && l.restarting {
		l.log.sampleLocked()
		return runs[0].Start[l.stream], l.log.index.Sizes()[l.stream], nil
	}
	if len(runs) < 2 {
		return 0, 0,
			fmt.Errorf("read logs: the task has not restarted on this node, or its previous run is no longer known: %w",
				ErrNotFound)
	}
	return runs[len(runs)-2].Start[l.stream], runs[len(runs)-1].Start[l.stream], nil
}
