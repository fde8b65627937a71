package templates

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"runtime/debug"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // a worker cannot open the node's time zones

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/capped"
)

// Command is the argument that a Pool passes when it re-executes the current program, which must then call Main.
const Command = "template-render"

// Limits for one rendering in a worker.
const (
	maxMemory    = 256 << 20
	maxStack     = 64 << 20
	maxCPU       = 10 * time.Second // generating a 4096-bit RSA key takes a few seconds
	maxReads     = 10_000           // distinct reads
	maxReadBytes = 32 << 20         // total size of the responses
	maxArguments = 16 << 10         // bytes in the arguments of one read
	maxError     = 4 << 10          // bytes in an error message
)

// Exit codes of a worker.
const (
	exitCPULimit    = 124
	exitWorkerError = 125
)

// Main runs a worker. It renders templates until its standard input is closed, and returns the exit code. types lists
// the types that Read returns in addition to those of this package.
func Main(types ...reflect.Type) int {
	err := confine()
	w := worker{in: gob.NewDecoder(os.Stdin), out: gob.NewEncoder(os.Stdout), types: types}
	for err == nil {
		var t Template
		if err = w.in.Decode(&t); err == nil {
			err = w.out.Encode(w.render(t))
		}
	}
	if errors.Is(err, io.EOF) {
		return 0
	}
	fmt.Fprintf(os.Stderr, "drover %s is an internal command that only the agent runs: %v\n", Command, err)
	return exitWorkerError
}

// confine limits the memory of this process and prevents it from opening files or connections.
func confine() error {
	time.Sleep(time.Nanosecond) // makes Go open the descriptors that its timers need
	_ = time.Local.String()     // loads the local time zone
	// Make the OOM killer prefer workers. If this fails, the worker inherits the agent's score, but its memory is still
	// limited.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	if err := capped.LimitMemory(maxMemory); err != nil {
		return err
	}
	debug.SetMaxStack(maxStack)
	for _, resource := range []int{unix.RLIMIT_NOFILE, unix.RLIMIT_FSIZE, unix.RLIMIT_CORE} {
		if err := unix.Setrlimit(resource, &unix.Rlimit{}); err != nil {
			return fmt.Errorf("set resource limit: %w", err)
		}
	}
	return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) // the process holds secrets in memory
}

type worker struct {
	in    *gob.Decoder
	out   *gob.Encoder
	types []reflect.Type

	responses map[string]readResponse // cache for the current rendering
	readBytes int
}

func (w *worker) render(t Template) message {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { limitCPU(ctx) })
	w.responses, w.readBytes = map[string]readResponse{}, 0
	rendered, err := t.Render(ctx, w.read)
	w.responses = nil
	if err == nil {
		return message{Rendered: rendered}
	}
	text := err.Error()
	if len(text) > maxError {
		text = strings.ToValidUTF8(text[:maxError], "") + " …"
	}
	return message{Error: text, Missing: errors.Is(err, ErrMissing)}
}

// limitCPU exits the process if it uses maxCPU before ctx is done. RLIMIT_CPU is unsuitable because it would count all
// renderings together.
func limitCPU(ctx context.Context) {
	used := func() time.Duration {
		var t unix.Timespec
		_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t) // the clock exists
		return time.Duration(t.Nano())
	}
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for before := used(); used()-before < maxCPU; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
	os.Exit(exitCPULimit)
}

// read is a Read that forwards each distinct request to the pool once and caches the response.
func (w *worker) read(function string, args ...string) (any, error) {
	key := readKey(function, args)
	resp, known := w.responses[key]
	switch {
	case known:
		return resp.decode(w.types)
	case len(key) > maxArguments:
		return nil, fmt.Errorf("arguments are more than %d KiB", maxArguments>>10)
	case len(w.responses) >= maxReads:
		return nil, limitErrorf("template reads more than %d different values", maxReads)
	}
	if err := w.out.Encode(message{Function: function, Args: args}); err != nil {
		return nil, err
	}
	if err := w.in.Decode(&resp); err != nil {
		return nil, err
	}
	if resp.Error != "" {
		return nil, errors.New(resp.Error)
	}
	if w.readBytes += len(key) + len(resp.Data); w.readBytes > maxReadBytes {
		return nil, limitErrorf("template reads more than %d MiB", maxReadBytes>>20)
	}
	w.responses[key] = resp
	return resp.decode(w.types)
}
