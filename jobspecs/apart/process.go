package apart

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// Command is the word by which the agent's program is told to call Main.
const Command = "job-parse"

const (
	timeout      = 10 * time.Second // most files take milliseconds, but the machine may be busy
	maxSeconds   = 5                // of a processor
	maxMemory    = 512 << 20
	maxAnswer    = 8 << 20
	maxComplaint = 1000
	maxOrder     = 4 << 20
	killDelay    = time.Second
	codeBroken   = 125
)

// ErrTooMuch says that a text takes more time or memory than it may.
var ErrTooMuch = errors.New("reading it takes too much time or memory")

// Order is what to parse.
type Order struct {
	Source    string // a job file, HCL or JSON
	Variables string // a file of variables; "" for none
}

// Answer is what the text says. The job is nil exactly when there are errors.
type Answer struct {
	Job         *state.Job
	Diagnostics jobspecs.Diagnostics
}

// Names by which diagnostics call the texts of an Order.
const (
	SourceName    = "job file"
	VariablesName = "variables"
)

// Parse parses the text in a process of its own.
func Parse(ctx context.Context, o Order) (*Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	order, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "/proc/self/exe", Command)
	cmd.Dir = "/"
	cmd.Env = []string{}
	cmd.WaitDelay = killDelay
	said := capped.Head(maxAnswer)
	complained := capped.Head(maxComplaint)
	cmd.Stdin = bytes.NewReader(order)
	cmd.Stdout = said
	cmd.Stderr = complained
	ended := cmd.Run()
	var a Answer
	switch failed := json.Unmarshal(said.Bytes(), &a); {
	case ended == nil && failed == nil:
		return &a, nil
	case errors.Is(ctx.Err(), context.Canceled):
		return nil, ctx.Err()
	case ctx.Err() != nil, said.Truncated(), exceeded(ended, complained.String()):
		return nil, ErrTooMuch
	}
	return nil, fmt.Errorf("the process that parses job files has died: %w: %s", ended,
		strings.TrimSpace(complained.String()))
}

// exceeded reports whether the process ended for one of its limits.
func exceeded(err error, complained string) bool {
	var ended *exec.ExitError
	if errors.As(err, &ended) {
		status, ok := ended.Sys().(interface{ Signal() unix.Signal })
		if ok && (status.Signal() == unix.SIGXCPU || status.Signal() == unix.SIGKILL) {
			return true
		}
	}
	// Go's collector faults when it does not get the memory that it asks for. A bug of ours would begin with "panic".
	return strings.HasPrefix(complained, "SIGSEGV") ||
		strings.Contains(complained, "out of memory") || strings.Contains(complained, "cannot allocate memory")
}

// Main is the process. check is what others have to say about a job. It returns the exit code.
func Main(check jobspecs.Check) int {
	var o Order
	err := json.NewDecoder(io.LimitReader(os.Stdin, maxOrder)).Decode(&o)
	if err == nil {
		err = confine()
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "drover %s is started by the agent, not by hand: %v\n", Command, err)
		return codeBroken
	}
	in := jobspecs.Inputs{Strict: true, Check: check}
	if o.Variables != "" {
		in.VarFiles = []jobspecs.Source{{Name: VariablesName, Data: []byte(o.Variables)}}
	}
	var a Answer
	a.Job, a.Diagnostics = jobspecs.Parse(jobspecs.Source{Name: SourceName, Data: []byte(o.Source)}, in)
	if err := json.NewEncoder(os.Stdout).Encode(a); err != nil {
		return codeBroken
	}
	return 0
}

// confine takes from this process what parsing does not need.
func confine() error {
	time.Sleep(time.Nanosecond) // has Go open what its timers need
	debug.SetMemoryLimit(maxMemory / 2)
	for resource, limit := range map[int]uint64{
		unix.RLIMIT_NOFILE: 0, unix.RLIMIT_FSIZE: 0, unix.RLIMIT_CORE: 0, unix.RLIMIT_DATA: maxMemory,
		unix.RLIMIT_CPU: maxSeconds,
	} {
		if err := unix.Setrlimit(resource, &unix.Rlimit{Cur: limit, Max: limit}); err != nil {
			return fmt.Errorf("limit this process: %w", err)
		}
	}
	return nil
}
