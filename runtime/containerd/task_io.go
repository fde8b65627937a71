package containerd

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"syscall"

	"github.com/containerd/containerd/v2/pkg/cio"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/companion"
)

// taskIO returns the creator of a task's standard streams.
func (d *Driver) taskIO(id string, spec runtime.TaskSpec, o taskconfig.Options) (cio.Creator, error) {
	cfg := cio.Config{Stdout: spec.Stdout, Stderr: spec.Stderr, Terminal: o.TTY}
	if o.NoLogs {
		cfg.Stdout, cfg.Stderr = os.DevNull, os.DevNull
	}
	if o.TTY {
		if d.cfg.SelfExe == "" {
			return nil, fmt.Errorf("config.tty: %w: %w", runtime.ErrNotRetryable,
				errors.New("the agent cannot find its own binary, which it needs to copy the terminal's output"))
		}
		cfg.Stdout = loggerURL(d.selfExe(), cfg.Stdout)
		cfg.Stderr = ""
	}
	if o.Interactive {
		var err error
		if cfg.Stdin, err = d.openStdin(id); err != nil {
			return nil, err
		}
	}
	return fileCreator(cfg), nil
}

// loggerURL returns the binary:// URL of the logger that copies a terminal's output to path, because the shim cannot
// write it to a file directly. The query has a single key, because containerd passes several in random order.
func loggerURL(exe, path string) string {
	u := url.URL{Scheme: "binary", Path: exe, RawQuery: url.Values{companion.CopyArg: {path}}.Encode()}
	return u.String()
}

// fileIO gives the shim two files to append to. containerd treats a path without a scheme as a FIFO, but writes
// directly to an existing regular file, so no Drover process needs to run. (file:// would put both streams in one
// file.)
type fileIO struct{ cfg cio.Config }

func (p fileIO) Config() cio.Config { return p.cfg }
func (p fileIO) Cancel()            {}
func (p fileIO) Wait()              {}
func (p fileIO) Close() error       { return nil }

func fileCreator(cfg cio.Config) cio.Creator {
	return func(string) (cio.IO, error) {
		for _, path := range []string{cfg.Stdout, cfg.Stderr} {
			if path == "" || strings.Contains(path, "://") {
				continue
			}
			f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY|syscall.O_NOFOLLOW, 0o600)
			if err != nil {
				return nil, fmt.Errorf("open log file of task: %w", err)
			}
			if err := f.Close(); err != nil {
				return nil, fmt.Errorf("open log file of task: %w", err)
			}
		}
		return fileIO{cfg}, nil
	}
}
