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

// Command is the argument with which a Pool starts the running program, which must then call Main.
const Command = "template-render"

// Limits of one rendering in a worker.
const (
	maxMemory    = 256 << 20
	maxStack     = 64 << 20
	maxCPU       = 10 * time.Second // an RSA key of 4096 bits takes a few
	maxReads     = 10_000           // different ones
	maxReadBytes = 32 << 20         // of their answers together
	maxArguments = 16 << 10         // bytes, of one read
	maxError     = 4 << 10          // bytes of a message
)

// Exit codes of a worker.
const (
	codeCPU    = 124
	codeBroken = 125
)

// Main is a worker: it renders templates until its standard input ends, and returns the exit code. types are the
// types that Read returns in addition to those of this package.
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
	fmt.Fprintf(os.Stderr, "drover %s is started by the agent, not by hand: %v\n", Command, err)
	return codeBroken
}

// confine limits the memory of this process and takes away its files and connections.
func confine() error {
	time.Sleep(time.Nanosecond) // makes Go open the descriptors that its timers need
	_ = time.Local.String()     // loads the local time zone
	// The kernel should end a worker first. Without this it inherits the agent's protection, but is limited anyway.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	if err := capped.Memory(maxMemory); err != nil {
		return err
	}
	debug.SetMaxStack(maxStack)
	for _, resource := range []int{unix.RLIMIT_NOFILE, unix.RLIMIT_FSIZE, unix.RLIMIT_CORE} {
		if err := unix.Setrlimit(resource, &unix.Rlimit{}); err != nil {
			return fmt.Errorf("limit this process: %w", err)
		}
	}
	return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) // its memory has secrets
}

type worker struct {
	in    *gob.Decoder
	out   *gob.Encoder
	types []reflect.Type

	answers   map[string]answer // of the current rendering
	readBytes int
}

func (w *worker) render(t Template) message {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { limitCPU(ctx) })
	w.answers, w.readBytes = map[string]answer{}, 0
	rendered, err := t.Render(ctx, w.read)
	w.answers = nil
	if err == nil {
		return message{Rendered: rendered}
	}
	text := err.Error()
	if len(text) > maxError {
		text = strings.ToValidUTF8(text[:maxError], "") + " …"
	}
	return message{Error: text, Missing: errors.Is(err, ErrMissing)}
}

// limitCPU ends the process if it uses maxCPU before ctx ends. RLIMIT_CPU would count all renderings together.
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
	os.Exit(codeCPU)
}

// read is a Read that asks the pool, once for each question.
func (w *worker) read(function string, args ...string) (any, error) {
	key := readKey(function, args)
	a, known := w.answers[key]
	switch {
	case known:
		return a.decode(w.types)
	case len(key) > maxArguments:
		return nil, fmt.Errorf("the arguments have more than %d KiB", maxArguments>>10)
	case len(w.answers) >= maxReads:
		return nil, boundf("it reads more than %d different values", maxReads)
	}
	if err := w.out.Encode(message{Function: function, Args: args}); err != nil {
		return nil, err
	}
	if err := w.in.Decode(&a); err != nil {
		return nil, err
	}
	if a.Error != "" {
		return nil, errors.New(a.Error)
	}
	if w.readBytes += len(key) + len(a.Data); w.readBytes > maxReadBytes {
		return nil, boundf("it reads more than %d MiB", maxReadBytes>>20)
	}
	w.answers[key] = a
	return a.decode(w.types)
}
