package runtime

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/runtime/internal/logindex"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/runtime/tasklog"
)

func (r *Runner) logServerPath() string { return filepath.Join(r.cfg.Dir, "log-server.json") }

// SetLogServer records which server receives the copies of the logs. After a crash, readers are warned until RestoreLog
// has been called for that server.
func (r *Runner) SetLogServer(id, name string) error {
	data, _ := json.Marshal(logindex.Server{ID: id, Name: name}) // has only strings
	return atomicfile.Write(r.logServerPath(), data, atomicfile.Options{Sync: true})
}

// recordLogCrash saves where the logs end after a reboot. It must precede handleReboot, after which the next agent
// process no longer sees the reboot.
func (a *alloc) recordLogCrash(rec *record) {
	var holder logindex.Server
	data, err := os.ReadFile(a.r.logServerPath())
	if err := errs.First(err, json.Unmarshal(data, &holder)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.log.Warn("cannot read which server has the copies of the logs", "error", err)
	}

	for _, t := range rec.group().Tasks {
		if rec.Tasks[t.Name].Runs == 0 || t.LogConfig.Disabled {
			continue
		}
		l := a.taskLog(t.Name)
		l.mu.Lock()
		l.index.AddCrash(a.r.cfg.BootID, holder)
		l.saveLocked()
		l.mu.Unlock()
	}
}

// Gaps describes the output that a crash or a truncation keeps from a reader that starts at offset.
func (l *LogReader) Gaps(offset int64) (notes []string) {
	l.log.mu.Lock()
	defer l.log.mu.Unlock()

	if servers := l.log.index.AwaitedServers(); len(servers) > 0 {
		notes = append(notes, fmt.Sprintf("the last output before the node rebooted may be missing: "+
			"it has not been restored from the copy on server %s", strings.Join(servers, " and ")))
	}
	if at := l.log.index.Truncated()[l.stream]; at > 0 && offset <= at {
		notes = append(notes, fmt.Sprintf("earlier output is missing, because the task truncated its %[1]s; "+
			"use >>/dev/%[1]s instead of >/dev/%[1]s", l.stream))
	}
	return notes
}

// RebootedLogs lists the logs that may have lost their end in a crash of the machine, with the Sizes that survived. It
// omits those that have been restored from the given server.
func (r *Runner) RebootedLogs(serverID string) (logs []tasklog.Info) {
	r.eachLog(func(rec *record, task string, l *taskLog) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if crash := l.index.UncheckedCrash(serverID); crash != nil {
			logs = append(logs, tasklog.Info{AllocID: rec.Alloc.ID, Task: task, Sizes: crash.End})
		}
	})
	return logs
}

// RestoreLog appends those lines of a server's copy that one of the RebootedLogs has lost. It returns ErrNotFound if
// the allocation or task is not on this node.
func (r *Runner) RestoreLog(serverID, allocID, task string, encoded []byte) error {
	a, err := r.allocWithTask(allocID, task)
	if err != nil {
		return err
	}
	l := a.taskLog(task)
	l.mu.Lock()
	defer l.mu.Unlock()

	if crash := l.index.UncheckedCrash(serverID); crash != nil {
		lost := slices.DeleteFunc(slices.Collect(tasklog.DecodeCopy(encoded)), func(line tasklog.CopiedLine) bool {
			return line.End <= crash.End[line.Stream] || line.Time <= crash.After
		})
		if err := l.restoreDurably(crash, lost); err != nil {
			return err
		}
	}

	l.index.MarkChecked(serverID)
	return l.index.Save()
}

// restoreDurably appends lines to the log and syncs it.
func (l *taskLog) restoreDurably(crash *logindex.Crash, lines []tasklog.CopiedLine) (err error) {
	if len(lines) == 0 {
		return nil
	}

	var files [2]*os.File
	for s, rel := range l.rel {
		if files[s], err = safefs.Open(l.dir, rel, unix.O_CREAT|unix.O_WRONLY|unix.O_APPEND, 0o640); err != nil {
			return err
		}
		defer files[s].Close()
	}
	return errors.Join(l.restore(files, crash, lines), files[0].Sync(), files[1].Sync())
}

// restore appends lines to the files. A note precedes those that do not continue what is already there.
func (l *taskLog) restore(files [2]*os.File, crash *logindex.Crash, lines []tasklog.CopiedLine) error {
	l.sampleLocked()
	sizes, survived := l.index.Sizes(), crash.End

	for _, line := range lines {
		s := line.Stream
		late, missing := sizes[s] != survived[s], line.Start-crash.End[s]
		text := string(line.Text) + line.Terminator()
		if first := crash.End[s] == survived[s]; first && late {
			text = fmt.Sprintf("(restored output from before the node crashed, starting at %s)\n%s",
				time.Unix(0, line.Time).UTC().Format(time.RFC3339), text)
		} else if missing < 0 {
			text = text[min(-missing, int64(len(text))):]
		}
		if missing > 0 {
			text = fmt.Sprintf("(%d bytes were lost when the node crashed)\n%s", missing, text)
		}

		if _, err := files[s].WriteString(text); err != nil {
			return err
		}
		position, err := files[s].Seek(0, io.SeekCurrent)
		if err != nil {
			return err
		}
		crash.End[s], line.End = line.End, l.index.Base()[s]+position
		l.index.Restore(line.Line, late)
	}
	return nil
}
