package docker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// ErrNone means that the machine has no docker program, or that no engine listens at its address.
var ErrNone = errors.New("no Docker engine was found")

const (
	dialTimeout = 5 * time.Second
	// pipeDelay is how long a child of the program, such as ssh, may keep its output open.
	pipeDelay = 5 * time.Second
)

// Engine is the engine that the docker program talks to.
type Engine struct {
	program, host string

	info    func(context.Context) (Info, error)
	lacksDu sync.Map // has the IDs of the images in which du has not run

	image    sync.Mutex // held while the empty image is being created
	hasImage bool

	mu      sync.Mutex
	readers map[Source]*reader
}

// Find returns the user's engine, or ErrNone. It starts no program to find that there is none, unless a context is set.
func Find(ctx context.Context, getenv func(string) string) (*Engine, error) {
	return find(ctx, getenv, nil)
}

// FindRunning is like Find, but fails if systemd would start a stopped Docker at the first connection, and with it
// the old containers.
func FindRunning(ctx context.Context, getenv func(string) string) (*Engine, error) {
	return find(ctx, getenv, []string{"/run/docker.sock", "/var/run/docker.sock"})
}

// find does not connect to one of the activated sockets while its service is stopped.
func find(ctx context.Context, getenv func(string) string, activated []string) (*Engine, error) {
	path := getenv("PATH")
	e := &Engine{program: findProgram(path, "docker"), host: getenv("DOCKER_HOST"), readers: map[Source]*reader{}}
	if e.program == "" {
		return nil, ErrNone
	}
	e.info = once(e.readInfo)

	if e.host == "" && usesContext(getenv) {
		host, err := e.output(ctx, "context", "inspect", "--format", "{{.Endpoints.docker.Host}}")
		if err != nil {
			return nil, err
		}
		e.host = host
	}
	if e.host == "" && runtime.GOOS == "windows" {
		e.host = "npipe:////./pipe/docker_engine"
	}
	e.host = cmp.Or(e.host, "unix:///var/run/docker.sock")

	if socket := strings.TrimPrefix(e.host, "unix://"); slices.Contains(activated, socket) && isDormant(ctx, path) {
		return nil, errors.New("docker.service is stopped")
	}
	if err := probe(ctx, e.host); err != nil {
		return nil, err
	}
	return e, nil
}

// once returns a function that keeps the result of the first call of f.
func once[T any](f func(context.Context) (T, error)) func(context.Context) (T, error) {
	var first sync.Once
	var value T
	var err error
	return func(ctx context.Context) (T, error) {
		first.Do(func() { value, err = f(ctx) })
		return value, err
	}
}

// isDormant reports whether systemd listens on Docker's socket in place of a stopped engine.
func isDormant(ctx context.Context, path string) bool {
	systemctl := findProgram(path, "systemctl")
	if systemctl == "" {
		return false
	}

	// The exit code does not tell the units apart.
	out, _ := exec.CommandContext(ctx, systemctl, "is-active", "docker.socket", "docker.service").Output()
	states := strings.Fields(string(out))
	return len(states) == 2 && states[0] == "active" && (states[1] == "inactive" || states[1] == "failed")
}

func findProgram(path, name string) string {
	for _, dir := range filepath.SplitList(path) {
		if program, err := exec.LookPath(filepath.Join(dir, name)); err == nil && filepath.IsAbs(dir) {
			return program
		}
	}
	return ""
}

// usesContext reports whether the user has selected a context other than the default.
func usesContext(getenv func(string) string) bool {
	var config struct{ CurrentContext string }
	dir := cmp.Or(getenv("DOCKER_CONFIG"), filepath.Join(cmp.Or(getenv("HOME"), getenv("USERPROFILE")), ".docker"))
	if text, err := os.ReadFile(filepath.Join(dir, "config.json")); err == nil {
		_ = json.Unmarshal(text, &config) // the program ignores an invalid file too
	}
	return cmp.Or(getenv("DOCKER_CONTEXT"), config.CurrentContext, "default") != "default"
}

// probe returns ErrNone if nothing listens at an address. The program reports all other faults, but only as text.
func probe(ctx context.Context, host string) (err error) {
	switch network, address, _ := strings.Cut(host, "://"); network {
	case "npipe":
		_, err = os.Stat(filepath.FromSlash(address))
	case "unix", "tcp":
		var conn net.Conn
		if conn, err = (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address); err == nil {
			return conn.Close()
		}
	}

	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("%w at %s", ErrNone, host)
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return fmt.Errorf("the engine at %s does not respond: %w", host, err)
	}
	return nil
}

// run runs the program. Its error has the program's message.
func (e *Engine) run(ctx context.Context, in io.Reader, out io.Writer, args ...string) error {
	var message bytes.Buffer
	cmd := exec.CommandContext(ctx, e.program, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = in, out, &message
	cmd.WaitDelay = pipeDelay

	switch err := cmd.Run(); {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	default:
		return fmt.Errorf("`docker %s` failed: %s", args[0], cmp.Or(strings.TrimSpace(message.String()), err.Error()))
	}
}

// output returns what the program has printed, even if it has failed.
func (e *Engine) output(ctx context.Context, args ...string) (string, error) {
	var out strings.Builder
	err := e.run(ctx, nil, &out, args...)
	return strings.TrimSpace(out.String()), err
}

// each runs a command for some containers, if there are any.
func (e *Engine) each(ctx context.Context, ids []string, args ...string) error {
	if len(ids) == 0 {
		return nil
	}
	return e.run(ctx, nil, nil, append(args, ids...)...)
}

// Stop stops containers at the same time, each with its own signal and grace period.
func (e *Engine) Stop(ctx context.Context, ids []string) error { return e.each(ctx, ids, "stop") }

// Start starts containers.
func (e *Engine) Start(ctx context.Context, ids []string) error { return e.each(ctx, ids, "start") }

// SetRestart gives containers a policy as Container.Restart returns it.
func (e *Engine) SetRestart(ctx context.Context, policy string, ids []string) error {
	return e.each(ctx, ids, "update", "--restart", policy)
}

// Remove deletes containers that this package has created.
func (e *Engine) Remove(ctx context.Context, ids []string) error {
	return e.each(ctx, ids, "rm", "--force")
}

// Save writes an image in the format of `docker save`.
func (e *Engine) Save(ctx context.Context, id string, w io.Writer) error {
	return e.run(ctx, nil, w, "save", id)
}
