package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/agent/node"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/pause"
)

// ShutdownSignal asks an agent's process to stop its tasks and exit. A program that runs an Agent handles it by
// calling StopTasks.
const ShutdownSignal = syscall.SIGPWR

const (
	// exitWait is how long an agent may take to exit after its tasks have stopped.
	exitWait = time.Minute
	// lockPoll is how often Shutdown checks whether the agent has exited.
	lockPoll = 200 * time.Millisecond
)

// StopTasks stops this node's tasks in order for a host shutdown, and starts no more. The allocations stay on the node,
// and the next agent restarts them. Call it while Run is running.
func (a *Agent) StopTasks(ctx context.Context) error {
	if a.client == nil {
		return nil
	}
	a.log.Info("the machine is shutting down; stopping tasks", "allocations", a.client.Running())
	start := time.Now()
	if err := a.client.StopTasks(ctx); err != nil {
		a.log.Error("could not stop all tasks", "error", err)
		return err
	}
	a.log.Info("all tasks have stopped", "took", time.Since(start).Round(100*time.Millisecond))
	return nil
}

// Shutdown stops the tasks and the agent of a data directory from another process. A running agent stops its tasks
// itself, because it can deregister them first. Shutdown then stops any tasks that are left without an agent.
func Shutdown(ctx context.Context, cfg config.Config, log hclog.Logger) error {
	dir, err := filepath.EvalSymlinks(cfg.DataDir) // containers are labeled with the real path
	if err != nil {
		return fmt.Errorf("open data directory: %w", err)
	}
	cfg.DataDir = dir
	id, err := (&DataDir{path: dir}).readNodeID()
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is not the data directory of an agent: %w", dir, fs.ErrNotExist)
	}
	if err != nil {
		return err
	}
	local := node.Config{Config: cfg, NodeID: id, BootID: datadir.KernelBootID(), Logger: log}
	lock, err := stopAgent(ctx, filepath.Join(dir, datadir.LockFile), local.ShutdownTimeout()+exitWait, log)
	if err != nil {
		return fmt.Errorf("stop the agent of %s: %w", dir, err)
	}
	defer lock.Close()
	n, err := local.StopTasks(ctx)
	if n > 0 && err == nil {
		log.Info("stopped tasks that had no agent", "tasks", n)
	}
	return err
}

// stopAgent signals the holder of a data directory's lock until it exits, and returns the lock. The signal is repeated
// because a starting agent ignores it. An agent that has not exited after timeout is killed.
func stopAgent(ctx context.Context, path string, timeout time.Duration, log hclog.Logger) (*os.File, error) {
	for start, announced := time.Now(), 0; ; {
		lock, err := datadir.Lock(path)
		if !errors.Is(err, datadir.ErrLocked) {
			return lock, err
		}
		pid, late := lockHolder(path), time.Since(start) > timeout
		switch {
		case pid == 0 && late:
			return nil, err
		case pid == 0: // the holder has just acquired or released the lock
		case late:
			log.Error("the agent has not exited; killing it", "pid", pid, "after", timeout)
			start, err = time.Now(), syscall.Kill(pid, syscall.SIGKILL)
		default:
			if announced != pid {
				announced = pid
				log.Info("waiting for the agent to stop its tasks", "pid", pid)
			}
			err = syscall.Kill(pid, ShutdownSignal)
		}
		if errors.Is(err, syscall.EPERM) {
			return nil, fmt.Errorf("signal process %d: %w", pid, err)
		}
		if err := pause.For(ctx, lockPoll); err != nil {
			return nil, err
		}
	}
}

// lockHolder returns the PID in a lock file if that process has the file open, and 0 otherwise. The file may be stale,
// or written in another PID namespace.
func lockHolder(path string) int {
	text, _ := os.ReadFile(path) // on error, Atoi fails below
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	lock, statErr := os.Stat(path)
	if err != nil || statErr != nil || pid <= 0 {
		return 0
	}
	open, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	if !slices.ContainsFunc(open, func(fd string) bool {
		file, err := os.Stat(fd)
		return err == nil && os.SameFile(file, lock)
	}) {
		return 0
	}
	return pid
}
