package fleet

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

// Agents controls the simulator process.
type Agents struct {
	plan Plan
	cmd  *exec.Cmd

	mu  sync.Mutex
	in  io.WriteCloser
	out *bufio.Reader
}

// StartAgents starts the simulated agents of a cluster and waits until all of them are registered.
func StartAgents(ctx context.Context, servers Servers, plan Plan, limit time.Duration) (*Agents, error) {
	a := &Agents{plan: plan, cmd: exec.Command("/proc/self/exe", agentsArg)}
	a.cmd.Stderr = os.Stderr
	a.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, err := a.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := a.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	a.in, a.out = in, bufio.NewReaderSize(out, 1<<20)
	if err := a.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the agents: %w", err)
	}
	o := simConfig{Plan: plan, JoinToken: servers[0].joinToken}
	for _, s := range servers {
		o.Servers = append(o.Servers, s.Peer)
	}
	line, err := json.Marshal(o)
	if err != nil {
		return nil, errors.Join(err, a.Close())
	}
	if _, err := in.Write(append(line, '\n')); err != nil {
		return nil, errors.Join(fmt.Errorf("configure the agents: %w", err), a.Close())
	}
	var exited error
	if _, err := waitfor.Poll(ctx, limit, 100*time.Millisecond, func(context.Context) error {
		c, err := a.Counts()
		if errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF) {
			exited = err // the process has exited and printed the reason
			return nil
		}
		if err == nil && c.Registered < int64(plan.Nodes) {
			err = fmt.Errorf("%d of %d agents are registered; last error: %s", c.Registered, plan.Nodes,
				c.Failure)
		}
		return err
	}); err != nil || exited != nil {
		return nil, errors.Join(fmt.Errorf("register the agents: %w", errors.Join(err, exited)), a.Close())
	}
	return a, nil
}

// Counts returns the agents' statistics.
func (a *Agents) Counts() (Counts, error) { return a.call(cmdCounts) }

// Fail fails n allocations, spread over the agents.
func (a *Agents) Fail(n int) (Counts, error) { return a.call(cmdFail + strconv.Itoa(n)) }

// WatchServices makes every agent watch the services, as nodes with a pod network do.
func (a *Agents) WatchServices() (Counts, error) { return a.call(cmdWatch) }

func (a *Agents) call(command string) (c Counts, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, err := io.WriteString(a.in, command+"\n"); err != nil {
		return c, fmt.Errorf("send a command to the agents: %w", err)
	}
	line, err := a.out.ReadBytes('\n')
	if err != nil {
		return c, fmt.Errorf("read the agents' response: %w", err)
	}
	return c, json.Unmarshal(line, &c)
}

// Close stops the simulator process.
func (a *Agents) Close() error {
	a.mu.Lock()
	_ = a.in.Close() // the process exits when its input is closed
	a.mu.Unlock()
	timer := time.AfterFunc(10*time.Second, func() { _ = a.cmd.Process.Kill() }) // Wait reports the result
	defer timer.Stop()
	if err := a.cmd.Wait(); err != nil {
		return fmt.Errorf("stop the agents: %w", err)
	}
	return nil
}
