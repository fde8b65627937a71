package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

func isListening(socket string) bool {
	c, err := net.DialTimeout("unix", socket, time.Second)
	if err != nil {
		return false
	}
	return c.Close() == nil
}

func pidsOf(m map[string]string) string {
	var out []string
	for id := range m {
		pid, _, _ := strings.Cut(id, " ")
		out = append(out, pid)
	}
	return strings.Join(out, ", ")
}

// killAgent kills an agent with SIGKILL and restarts it. Its tasks must keep running.
func (d *demo) killAgent(ctx context.Context) error {
	victim := d.bed.Nodes[1]
	before := testbed.Tasks(victim)
	if len(before) == 0 {
		return fmt.Errorf("no allocation is running on %s", victim.Name)
	}
	d.printStep("Killing the agent on %s with kill -9. Its allocations have PIDs %s.", victim.Name, pidsOf(before))
	if err := victim.KillAgent(ctx); err != nil {
		return err
	}
	if now := testbed.Tasks(victim); !maps.Equal(before, now) {
		return fmt.Errorf("the processes on %s changed while the agent was down: before %v, now %v", victim.Name,
			before, now)
	}
	start := time.Now()
	if err := victim.StartAgent(); err != nil {
		return err
	}
	if _, err := waitfor.Poll(ctx, 30*time.Second, 20*time.Millisecond, victim.CheckHealthy); err != nil {
		return fmt.Errorf("the agent on %s did not recover: %w", victim.Name, err)
	}
	took := time.Since(start)
	after := testbed.Tasks(victim)
	if !maps.Equal(before, after) {
		return fmt.Errorf("the processes on %s changed: before %v, after %v", victim.Name, before, after)
	}
	if _, err := d.waitResponding(ctx, 20*time.Second); err != nil {
		return err
	}
	d.printStep("The restarted agent reattached to its allocations in %.1f s. They kept running, with the same PIDs "+
		"(%s).",
		took.Seconds(), pidsOf(after))
	return nil
}

// killNode powers off a node. Its allocations must be rescheduled on the other nodes, and its database must fail over.
func (d *demo) killNode(ctx context.Context) error {
	leader, err := d.bed.Leader(ctx)
	if err != nil {
		return err
	}
	victim := d.bed.Nodes[2]
	if victim == leader {
		victim = d.bed.Nodes[0]
	}
	watcher := d.bed.Except(victim)[1]
	d.failedNode = victim
	if err := d.startDatabase(ctx, victim); err != nil {
		return err
	}
	lost := len(testbed.Tasks(victim))
	if d.namespaced {
		d.printStep("Powering off %s: its network link is cut, and its agent and %d allocations are killed.",
			victim.Name,
			lost)
	} else {
		d.printStep("Killing the agent and the %d allocations on %s, and marking the node as lost.", lost, victim.Name)
	}
	clients := d.startClients(ctx, victim)
	defer clients.stop()
	start := time.Now()
	if err := victim.Crash(); err != nil {
		return err
	}
	if !d.namespaced {
		if err := d.runCommand(ctx, watcher, "node", "lost", "--yes", victim.Name); err != nil {
			return err
		}
	}
	if _, err := d.waitResponding(ctx, time.Minute); err != nil {
		return fmt.Errorf("the allocations of %s were not rescheduled: %w", victim.Name, err)
	}
	d.printStep("After %.1f s, replacements are running on the other nodes and all %d allocations respond again.",
		time.Since(start).Seconds(), allocations)
	return errors.Join(d.reportClients(clients), d.runCommand(ctx, watcher, "node", "status"),
		d.runCommand(ctx, watcher, "job", "status", "hello"), d.showFailover(ctx, start))
}

// cleanUp stops the jobs, powers off the nodes and verifies that the demo has left nothing behind.
func (d *demo) cleanUp() error {
	if d.bed == nil {
		return os.RemoveAll(d.dir)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if up := d.bed.RunningNodes(); len(up) > 0 {
		for _, job := range []string{"shop", "search", "orders"} {
			_, _ = up[0].API.StopJob(ctx, job, true, api.WriteOptions{}) // does not exist if the demo failed early
		}
		if _, err := up[0].API.StopJob(ctx, "hello", true, api.WriteOptions{}); err == nil {
			_, err = waitfor.Poll(ctx, 20*time.Second, 100*time.Millisecond, func(context.Context) error {
				for _, n := range up {
					if left := testbed.Tasks(n); len(left) > 0 {
						return fmt.Errorf("allocations are still running on %s", n.Name)
					}
				}
				return nil
			})
			if err != nil {
				fmt.Println("        ", err)
			}
		}
	}
	if err := d.bed.Destroy(); err != nil {
		return fmt.Errorf("clean up: %w", err)
	}
	// Check before removing the disks, which identify the leftovers. A killed process takes a moment to disappear.
	if _, err := waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, func(context.Context) error {
		if left := d.bed.Leftovers(); len(left) > 0 {
			return fmt.Errorf("left behind:\n  %s", strings.Join(left, "\n  "))
		}
		return nil
	}); err != nil {
		return err
	}
	if err := os.RemoveAll(d.dir); err != nil {
		return fmt.Errorf("clean up: %w", err)
	}
	d.printStep("Cleaned up: no process, container, mount, cgroup or namespace is left behind.")
	return nil
}
