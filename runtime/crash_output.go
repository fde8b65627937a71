package runtime

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
	// crashTailRead is how many bytes are read from the end of a log file. It exceeds what a CrashTail can hold.
	crashTailRead = 8 << 10
	// outputQuiet is how long an exited task's log files must stay the same size to be considered complete.
	outputQuiet = 100 * time.Millisecond
)

// OutputCopier is implemented by drivers that copy task output to the log files, so that output can arrive after the
// task has exited.
type OutputCopier interface {
	// OutputLag returns the longest time after a task's exit at which output can still arrive.
	OutputLag() time.Duration
}

// crashTail returns the exit status and the last output of a failed run. It reads the log files, so it also works for a
// run that this agent process did not observe.
func (t *task) crashTail(ctx context.Context, x Exit) *state.CrashTail {
	if c, ok := t.driver.driver.(OutputCopier); ok {
		t.awaitOutput(ctx, c.OutputLag())
	}
	base, _ := t.a.taskLog(t.name).sample()
	from, _ := t.a.taskLog(t.name).latestRun()
	e := t.exitEvent(x)
	tail := state.CrashTail{Time: e.Time, Reason: e.Message, ExitCode: x.Code, Signal: x.Signal, OOM: x.OOM,
		Unknown: x.Unknown}
	for i, kind := range []LogKind{Stdout, Stderr} {
		lines, err := lastLines(t.a.dir, logPath(t.name, kind), from[i]-base[i])
		if err != nil {
			t.a.log.Warn("cannot read the last output of a task", "task", t.name, "stream", kind, "error", err)
		}
		for n, line := range lines {
			lines[n] = t.a.secrets.hide(line)
		}
		if kind == Stdout {
			tail.Stdout = lines
		} else {
			tail.Stderr = lines
		}
	}
	return tail.Bound()
}

// explainExecFormat adds the cause to an exit if the kernel could not execute the task's program. runc and shells
// report that only in the task's output, after it has started.
func explainExecFormat(exited *state.TaskEvent, crash *state.CrashTail) {
	n := len(crash.Stderr)
	if n == 0 || !strings.HasSuffix(strings.ToLower(crash.Stderr[n-1]), syscall.ENOEXEC.Error()) {
		return
	}

	exited.Cause = cause.ExecFormat
	exited.Message += ": wrong architecture: the program is not built for linux/" + runtime.GOARCH +
		`, or is a script without "#!"`
	crash.Reason = exited.Message
}

// awaitOutput waits until the log files of an exited task stop growing, for at most limit.
func (t *task) awaitOutput(ctx context.Context, limit time.Duration) {
	_, sizes := t.a.taskLog(t.name).sample()
	for waited := time.Duration(0); waited < limit && pause.For(ctx, outputQuiet) == nil; waited += outputQuiet {
		_, now := t.a.taskLog(t.name).sample()
		if now == sizes {
			return
		}
		sizes = now
	}
}

// lastLines returns the last non-empty lines of a log file that follow the offset from.
func lastLines(dir, rel string, from int64) ([]string, error) {
	f, err := safefs.Open(dir, rel, unix.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // logging is disabled
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	first, end, err := retainedRange(f)
	if err != nil {
		return nil, err
	}
	if from > end {
		from = 0 // the file was truncated
	}
	begin := max(first, from)
	at := max(begin, end-crashTailRead)
	data := make([]byte, end-at)
	n, err := f.ReadAt(data, at)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	data = data[:n]
	if at > begin { // skip the partial first line
		if i := bytes.IndexByte(data, '\n'); i >= 0 {
			data = data[i+1:]
		}
	}
	var lines []string
	for line := range strings.Lines(string(data)) {
		line = strings.TrimRight(line, "\r\n")
		line = line[strings.LastIndexByte(line, '\r')+1:] // progress output overwrites itself
		if strings.TrimSpace(line) != "" {
			lines = append(lines, line)
		}
	}
	return lines, nil
}
