package apart

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/subprocess"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// Command is the subcommand that makes the agent's binary call Main.
const Command = "job-parse"

const (
	timeout     = 10 * time.Second // most files take milliseconds, but the node may be busy
	maxCPU      = 1200 * time.Millisecond
	maxMemory   = 192 << 20
	maxStdout   = 8 << 20
	maxStderr   = 1000
	maxStdin    = 4 << 20
	killDelay   = time.Second
	exitFailure = 125
)

// ErrTooMuch means that parsing exceeded its time or memory limit.
var ErrTooMuch = errors.New("parsing it exceeds the time or memory limit")

// Order is a request to parse a job file.
type Order struct {
	Source    string // a job file, HCL or JSON
	Variables string // an optional variable file
}

// Answer is the result of parsing. Job is nil if and only if Diagnostics contains errors.
type Answer struct {
	Job         *state.Job
	Diagnostics jobspecs.Diagnostics
}

// The file names that diagnostics use for the parts of an Order.
const (
	SourceName    = "job file"
	VariablesName = "variables"
)

// request is the input of the child process: a job file to parse or to generate, or another format to convert.
type request struct {
	Order
	Compose   *ComposeRequest            `json:",omitempty"`
	Manifests *ManifestRequest           `json:",omitempty"`
	Generate  *deploy.JobGenerateRequest `json:",omitempty"`
	Unpooled  bool                       `json:",omitempty"` // of Generate, whose encoding omits it
}

// Parse parses a job file in a child process.
func Parse(ctx context.Context, o Order) (*Answer, error) {
	return runChild[Answer](ctx, request{Order: o})
}

// runChild sends a request to a new child process, and decodes its output.
func runChild[T any](ctx context.Context, o request) (*T, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	order, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	if len(order) > maxStdin { // the encoding of a short request, such as a list of empty jobs, can be long
		return nil, ErrTooMuch
	}

	cmd := exec.CommandContext(ctx, "/proc/self/exe", Command)
	cmd.Dir = "/"
	cmd.Env = []string{"GOMAXPROCS=1", "GOGC=400"} // garbage collection counts against maxCPU, even on idle cores
	cmd.WaitDelay = killDelay
	res, runErr := subprocess.Run(cmd, subprocess.Options{Stdin: order, MaxStdout: maxStdout, MaxStderr: maxStderr})

	var a T
	decodeErr := json.Unmarshal(res.Stdout, &a)
	stderr := string(res.Stderr)
	switch {
	case runErr == nil && decodeErr == nil:
		return &a, nil
	case errors.Is(ctx.Err(), context.Canceled):
		return nil, ctx.Err()
	case ctx.Err() != nil, res.Truncated, exceededLimit(runErr, stderr):
		return nil, ErrTooMuch
	}
	return nil, fmt.Errorf("the job file parser exited unexpectedly: %w: %s", runErr, strings.TrimSpace(stderr))
}

// exceededLimit reports whether the process exited because it reached a resource limit.
func exceededLimit(err error, stderr string) bool {
	var exitErr *exec.ExitError
	if errors.As(err, &exitErr) {
		status, ok := exitErr.Sys().(interface{ Signal() unix.Signal })
		if ok && (status.Signal() == unix.SIGXCPU || status.Signal() == unix.SIGKILL) {
			return true
		}
	}
	// Go's garbage collector crashes with SIGSEGV when it cannot get memory. The output of a bug in the parser would
	// start with "panic".
	return strings.HasPrefix(stderr, "SIGSEGV") ||
		strings.Contains(stderr, "out of memory") || strings.Contains(stderr, "cannot allocate memory")
}

// Main runs the child process and returns its exit code. check performs additional validation of the job.
func Main(check jobspecs.Check) int {
	var o request
	err := json.NewDecoder(io.LimitReader(os.Stdin, maxStdin)).Decode(&o)
	if err == nil {
		err = confine()
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "drover %s is an internal command that only the agent runs: %v\n", Command, err)
		return exitFailure
	}
	var result any
	switch {
	case o.Compose != nil:
		result = o.Compose.convert()
	case o.Manifests != nil:
		result = o.Manifests.convert(check)
	case o.Generate != nil:
		o.Generate.Unpooled = o.Unpooled
		result = generate(o.Generate, check)
	default:
		result = o.parse(check)
	}
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		return exitFailure
	}
	return 0
}

func (o Order) parse(check jobspecs.Check) (a Answer) {
	in := jobspecs.Inputs{Strict: true, Check: check}
	if o.Variables != "" {
		in.VarFiles = []jobspecs.Source{{Name: VariablesName, Data: []byte(o.Variables)}}
	}
	a.Job, a.Diagnostics = jobspecs.Parse(jobspecs.Source{Name: SourceName, Data: []byte(o.Source)}, in)
	return a
}

// limitCPU kills this process once it has used maxCPU. RLIMIT_CPU counts only whole seconds, and a virtual timer omits
// the time in the kernel.
func limitCPU() {
	used := func() time.Duration {
		var t unix.Timespec
		_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t) // fails only for a bad pointer
		return time.Duration(t.Nano())
	}

	for end := used() + maxCPU; used() < end; {
		time.Sleep(end - used())
	}
	_ = unix.Kill(os.Getpid(), unix.SIGKILL) // cannot fail
}

// confine sets the resource limits of this process.
func confine() error {
	time.Sleep(time.Nanosecond) // makes the runtime open the descriptors that its timers need
	if err := capped.LimitMemory(maxMemory); err != nil {
		return err
	}

	go limitCPU() // ends with the process

	for resource, limit := range map[int]uint64{
		unix.RLIMIT_NOFILE: 0, unix.RLIMIT_FSIZE: 0, unix.RLIMIT_CORE: 0,
		unix.RLIMIT_CPU: uint64(maxCPU/time.Second) + 1,
	} {
		if err := unix.Setrlimit(resource, &unix.Rlimit{Cur: limit, Max: limit}); err != nil {
			return fmt.Errorf("set resource limits: %w", err)
		}
	}
	return nil
}
