package fake

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/runtime"
)

// OpExec is the operation of running a command inside a task.
const OpExec = "Exec"

var _ runtime.Execer = (*Driver)(nil)

// Exec simulates one of these commands:
//
//	echo WORD…      writes its arguments to standard output
//	complain WORD…  writes its arguments to standard error
//	cat             copies standard input to standard output
//	exit CODE       exits with the code
//	env             writes the task's environment, sorted by name
//	sleep DURATION  waits for the duration
//	size            on a terminal, writes each size that it receives, until EOF
//	sh              runs one of these commands per line; see shell
//
// Any other command is not found.
func (d *Driver) Exec(ctx context.Context, spec runtime.TaskSpec, cmd runtime.Command) (int, error) {
	if cmd.Stdin != nil {
		defer cmd.Stdin.Close()
	}
	if err := d.beginOp(ctx, OpExec, spec.ID); err != nil {
		return -1, fmt.Errorf("run command in task %s: %w", spec.ID.Task, err)
	}
	m := d.m
	m.mu.Lock()
	t, ok := m.tasks[spec.ID]
	if !ok || !t.running(time.Now()) {
		m.mu.Unlock()
		return -1, fmt.Errorf("run command in task %s: %w", spec.ID.Task, runtime.ErrNotFound)
	}
	m.commands++
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.commands--
	}()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return simulate(ctx, spec, cmd)
}

// Commands returns the number of commands that are running inside tasks.
func (m *Machine) Commands() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.commands
}

func simulate(ctx context.Context, spec runtime.TaskSpec, cmd runtime.Command) (int, error) {
	words := strings.Join(cmd.Args[1:], " ")
	switch cmd.Args[0] {
	case "echo":
		_, err := fmt.Fprintln(cmd.Stdout, words)
		return 0, err
	case "complain":
		_, err := fmt.Fprintln(cmd.Stderr, words)
		return 0, err
	case "exit":
		return strconv.Atoi(words)
	case "env":
		for _, k := range slices.Sorted(maps.Keys(spec.Env)) {
			if _, err := fmt.Fprintf(cmd.Stdout, "%s=%s\n", k, spec.Env[k]); err != nil {
				return -1, err
			}
		}
		return 0, nil
	case "sleep":
		d, err := time.ParseDuration(words)
		if err != nil {
			return 1, err
		}
		select {
		case <-time.After(d):
			return 0, nil
		case <-ctx.Done():
			return -1, context.Cause(ctx)
		}
	case "cat":
		return copyInput(ctx, cmd)
	case "size":
		return printSizes(ctx, cmd)
	case "sh":
		return (&shell{spec: spec, cmd: cmd, size: cmd.Size}).run(ctx)
	}
	return 127, fmt.Errorf("command %q not found: %w", cmd.Args[0], runtime.ErrNoCommand)
}

// copyInput copies standard input to standard output until EOF or until ctx is canceled.
func copyInput(ctx context.Context, cmd runtime.Command) (int, error) {
	if cmd.Stdin == nil {
		return 0, nil
	}
	defer context.AfterFunc(ctx, func() { _ = cmd.Stdin.Close() })()
	_, err := io.Copy(cmd.Stdout, cmd.Stdin)
	if ctx.Err() != nil {
		return -1, context.Cause(ctx)
	}
	return 0, err
}

func printSizes(ctx context.Context, cmd runtime.Command) (int, error) {
	eof := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	if cmd.Stdin != nil {
		defer cmd.Stdin.Close()
		wg.Go(func() {
			for lines := bufio.NewScanner(cmd.Stdin); lines.Scan(); {
			}
			close(eof)
		})
	}
	for s := cmd.Size; ; {
		if s != (runtime.TTYSize{}) {
			if _, err := fmt.Fprintf(cmd.Stdout, "%d rows, %d columns\n", s.Rows, s.Columns); err != nil {
				return -1, err
			}
		}
		select {
		case <-ctx.Done():
			return -1, context.Cause(ctx)
		case <-eof:
			return 0, nil
		case s = <-cmd.Resize:
		}
	}
}

// SetImageCheck sets the HEALTHCHECK of all images.
func (m *Machine) SetImageCheck(c runtime.ImageCheck) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.imageCheck = c
}

// ImageCheck returns what SetImageCheck has set.
func (d *Driver) ImageCheck(context.Context, runtime.TaskID) (runtime.ImageCheck, error) {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	return d.m.imageCheck, nil
}
