package sharemount

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state/netshare"
)

// Command is the first argument with which the running program is started as a child process.
const Command = "share-helper"

const (
	mountTimeout = 45 * time.Second
	callTimeout  = 15 * time.Second
	// killTimeout is how long a killed child may take to exit before it is left behind.
	killTimeout  = time.Second
	pollInterval = 20 * time.Millisecond
	maxOutput    = 8 << 10
)

// ErrNoResponse means that an operation timed out.
var ErrNoResponse = errors.New("no response")

// request is the input of a child process.
type request struct {
	Op    string // mount, probe, sync or unmount
	Dir   string
	Share netshare.Share
	Login netshare.Login
}

// failure is the output of a child process whose operation has failed.
type failure struct {
	Text  string
	Errno syscall.Errno
}

func (f *failure) Error() string { return f.Text }

// Unwrap returns the system call's error, which is 0 if there is none.
func (f *failure) Unwrap() error { return f.Errno }

// Main performs the operation on standard input and returns the exit code.
func Main() int {
	var req request
	if err := json.NewDecoder(os.Stdin).Decode(&req); err != nil {
		fmt.Fprintln(os.Stderr, Command, "is used internally by the agent")
		return 2
	}
	err := req.perform()
	if err == nil {
		return 0
	}
	f := failure{Text: err.Error()}
	errors.As(err, &f.Errno)
	_ = json.NewEncoder(os.Stdout).Encode(f) // the exit code reports the failure in any case
	return 1
}

// Helper performs operations in child processes. Its zero value is ready to use.
type Helper struct {
	mu        sync.Mutex
	abandoned []*child // killed, but still running
}

// Mount mounts a share on an existing directory, with nosuid and nodev. The error wraps ENODEV if the kernel has no
// client for the share's type.
func (h *Helper) Mount(ctx context.Context, share netshare.Share, dir string) error {
	return h.run(ctx, request{Op: "mount", Dir: dir, Share: share, Login: share.Login}, mountTimeout)
}

// Probe checks that the server of a mounted share responds.
func (h *Helper) Probe(ctx context.Context, dir string) error {
	return h.run(ctx, request{Op: "probe", Dir: dir}, callTimeout)
}

// Sync writes the cached data of a mounted share to its server.
func (h *Helper) Sync(ctx context.Context, dir string) error {
	return h.run(ctx, request{Op: "sync", Dir: dir}, callTimeout)
}

// Unmount detaches a share. It may time out although the share is detached, while the kernel waits for the server.
func (h *Helper) Unmount(ctx context.Context, dir string) error {
	return h.run(ctx, request{Op: "unmount", Dir: dir}, callTimeout/3)
}

// run starts a child process and waits for it until the timeout. The kernel may not let a killed child exit, so run
// polls instead of blocking in wait(2). It leaves such a child behind, and the same operation later waits for that one
// instead of starting another.
func (h *Helper) run(ctx context.Context, req request, timeout time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, ErrNoResponse)
	defer cancel()
	key := req.Op + " " + req.Dir
	if !poll(ctx, func() bool { return !h.reapAbandoned(key) }) {
		return context.Cause(ctx)
	}
	c, err := startChild(req)
	if err != nil {
		return fmt.Errorf("start %s: %w", Command, err)
	}
	defer c.output.Close()
	if poll(ctx, c.reap) {
		return c.result()
	}
	_ = c.process.Kill() // it may just have exited
	grace, cancelGrace := context.WithTimeout(context.WithoutCancel(ctx), killTimeout)
	defer cancelGrace()
	if !poll(grace, c.reap) {
		h.mu.Lock()
		defer h.mu.Unlock()
		c.key = key
		h.abandoned = append(h.abandoned, c)
	}
	return context.Cause(ctx)
}

// reapAbandoned forgets the abandoned children that have exited, and reports whether one with the key remains.
func (h *Helper) reapAbandoned(key string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.abandoned = slices.DeleteFunc(h.abandoned, (*child).reap)
	return slices.ContainsFunc(h.abandoned, func(c *child) bool { return c.key == key })
}

// poll reports whether done returns true before ctx is canceled.
func poll(ctx context.Context, done func() bool) bool {
	for !done() {
		if pause.For(ctx, pollInterval) != nil {
			return false
		}
	}
	return true
}

type child struct {
	process *os.Process
	output  *os.File // its standard output and error
	status  syscall.WaitStatus
	key     string // operation and directory, once it is abandoned
}

func startChild(req request) (*child, error) {
	stdin, input, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdin.Close()
	// A valid request is smaller than the buffer of a pipe.
	if err := errors.Join(json.NewEncoder(input).Encode(req), input.Close()); err != nil {
		return nil, err
	}
	output, stdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdout.Close()
	process, err := os.StartProcess("/proc/self/exe", []string{"drover", Command},
		&os.ProcAttr{Dir: "/", Env: []string{}, Files: []*os.File{stdin, stdout, stdout}})
	if err != nil {
		return nil, errors.Join(err, output.Close())
	}
	return &child{process: process, output: output}, nil
}

// reap reports whether the child has exited. It must not be called again after that.
func (c *child) reap() bool {
	pid, err := syscall.Wait4(c.process.Pid, &c.status, syscall.WNOHANG, nil)
	if pid == 0 || errors.Is(err, syscall.EINTR) {
		return false
	}
	if err != nil {
		c.status = syscall.WaitStatus(syscall.SIGKILL) // the result is lost
	}
	_ = c.process.Release() // cannot fail on Linux
	return true
}

// result returns the error of a child that has exited.
func (c *child) result() error {
	if c.status.Exited() && c.status.ExitStatus() == 0 {
		return nil
	}
	out, _ := io.ReadAll(io.LimitReader(c.output, maxOutput)) // the status is reported in any case
	if f := new(failure); json.Unmarshal(out, f) == nil {
		return f
	}
	firstLine, _, _ := strings.Cut(string(out), "\n")
	return fmt.Errorf("%s failed with wait status %#x: %s", Command, uint32(c.status), firstLine)
}
