package runtime

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/logcopy"
	"github.com/drover-io/drover/internal/tasklog"
	"github.com/drover-io/drover/runtime/internal/safefs"
)

// RebootedLogs lists the logs that may have lost their end in a crash of the machine, with the Sizes that survived.
func (r *Runner) RebootedLogs() (logs []tasklog.Info) {
	r.eachLog(func(rec *record, task string, l *taskLog) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.survived != nil {
			logs = append(logs, tasklog.Info{AllocID: rec.Alloc.ID, Task: task, Sizes: *l.survived})
		}
	})
	return logs
}

// RestoreLog appends those lines of a server's copy that one of the RebootedLogs has lost. It returns ErrNotFound if
// the allocation or task is not on this node.
func (r *Runner) RestoreLog(allocID, task string, encoded []byte) error {
	a, err := r.allocWithTask(allocID, task)
	if err != nil {
		return err
	}
	l := a.taskLog(task)
	l.mu.Lock()
	defer l.mu.Unlock()

	lines := slices.DeleteFunc(slices.Collect(logcopy.Decode(encoded)), func(line logcopy.Line) bool {
		return l.survived == nil || line.End <= l.survived[line.Stream] || line.Time <= l.index.Restored()
	})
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
	return errors.Join(l.restore(files, lines), files[0].Sync(), files[1].Sync(), l.index.Save())
}

// restore appends lines to the files. A note precedes those that do not continue what is already there.
func (l *taskLog) restore(files [2]*os.File, lines []logcopy.Line) error {
	l.sampleLocked()
	l.short = [2][]byte{}
	sizes, survived := l.index.Sizes(), *l.survived

	for _, line := range lines {
		s := line.Stream
		late, missing := sizes[s] != survived[s], line.Start-l.survived[s]
		text := string(line.Text) + line.Terminator()
		if first := l.survived[s] == survived[s]; first && late {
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
		l.survived[s], line.End = line.End, l.index.Base()[s]+position
		l.index.Restore(line.Line, late)
	}
	return nil
}
