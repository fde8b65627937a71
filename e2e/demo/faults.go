package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

func listens(socket string) bool {
	c, err := net.DialTimeout("unix", socket, time.Second)
	if err != nil {
		return false
	}
	return c.Close() == nil
}

// hellos are the processes of allocations on a node, by PID and start time.
func hellos(n *testbed.Node) map[string]bool {
	out := map[string]bool{}
	for _, p := range testbed.Named(n.Processes(), "hello") {
		out[fmt.Sprintf("%d (started at tick %d)", p.PID, p.Start)] = true
	}
	return out
}

func pidsOf(m map[string]bool) string {
	var out []string
	for id := range m {
		pid, _, _ := strings.Cut(id, " ")
		out = append(out, pid)
	}
	return strings.Join(out, ", ")
}

// killAgent kills one agent -9 and starts it again: what it ran must not notice.
func (s *story) killAgent(ctx context.Context) error {
	victim := s.bed.Nodes[1]
	before := hellos(victim)
	if len(before) == 0 {
		return fmt.Errorf("no allocation runs on %s", victim.Name)
	}
	s.say("Killing the agent on %s with kill -9. Its allocations have PIDs %s.", victim.Name, pidsOf(before))
	if err := victim.KillAgent(ctx); err != nil {
		return err
	}
	if now := hellos(victim); !same(before, now) {
		return fmt.Errorf("processes on %s: before %v, while the agent is dead %v", victim.Name, before, now)
	}
	start := time.Now()
	if err := victim.StartAgent(); err != nil {
		return err
	}
	if _, err := waitfor.True(ctx, 30*time.Second, 20*time.Millisecond, func(ctx context.Context) error {
		h, err := victim.API.AgentHealth(ctx)
		if err == nil && (h.Client == nil || !h.Client.OK) {
			err = errors.New("the client is not well yet")
		}
		return err
	}); err != nil {
		return fmt.Errorf("the agent on %s does not come back: %w", victim.Name, err)
	}
	took := time.Since(start)
	after := hellos(victim)
	if !same(before, after) {
		return fmt.Errorf("processes on %s: before %v, after %v", victim.Name, before, after)
	}
	if _, err := s.answers(ctx); err != nil {
		return err
	}
	s.say("Restarted, the agent took them over again within %.1f s: same PIDs (%s).", took.Seconds(), pidsOf(after))
	return nil
}

func same(a, b map[string]bool) bool {
	if len(a) != len(b) {
		return false
	}
	for k := range a {
		if !b[k] {
			return false
		}
	}
	return true
}

// killNode pulls the plug of one node: its allocations must run elsewhere.
func (s *story) killNode(ctx context.Context) error {
	leader, err := s.bed.Leader(ctx)
	if err != nil {
		return err
	}
	victim := s.bed.Nodes[2]
	if victim == leader {
		victim = s.bed.Nodes[0]
	}
	var watcher *testbed.Node
	for _, n := range s.bed.Nodes {
		if n != victim {
			watcher = n
		}
	}
	s.dead = victim
	lost := len(hellos(victim))
	if s.names {
		s.say("Pulling the plug on %s: its link is cut, its agent and %d allocations are killed.", victim.Name, lost)
	} else {
		s.say("Killing the agent and the %d allocations of %s, and declaring it lost.", lost, victim.Name)
	}
	clients := s.callWithout(ctx, victim)
	defer clients.stop()
	start := time.Now()
	if err := victim.Die(); err != nil {
		return err
	}
	if !s.names {
		if err := s.show(ctx, watcher, "node", "lost", victim.Name); err != nil {
			return err
		}
	}
	if _, err := waitfor.True(ctx, time.Minute, 50*time.Millisecond, func(ctx context.Context) error {
		got, err := s.askAll(ctx, watcher.API)
		if err != nil {
			return err
		}
		if len(got) != allocations {
			return fmt.Errorf("%d of %d allocations answer", len(got), allocations)
		}
		for _, r := range got {
			if r.Node == victim.Name {
				return fmt.Errorf("an allocation answers from the dead node %s", victim.Name)
			}
		}
		return nil
	}); err != nil {
		return fmt.Errorf("the allocations of %s run nowhere else: %w", victim.Name, err)
	}
	s.say("Replacements are running on the other nodes after %.1f s: all %d allocations answer again.",
		time.Since(start).Seconds(), allocations)
	return errors.Join(s.tellCalls(clients), s.show(ctx, watcher, "node", "status"),
		s.show(ctx, watcher, "job", "status", "hello"))
}

// showLogs prints the end of the agents' logs when something went wrong.
func (s *story) showLogs() {
	logs, err := filepath.Glob(filepath.Join(s.dir, "*", "agent.log"))
	if err != nil {
		return
	}
	for _, path := range logs {
		text, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		fmt.Printf("\nThe end of %s:\n", path)
		quote(strings.Join(lines[max(0, len(lines)-25):], "\n"))
	}
}

// clean stops the job, powers the nodes off and checks that nothing of the demo is left.
func (s *story) clean() error {
	if s.bed == nil {
		return os.RemoveAll(s.dir)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if up := s.bed.Up(); len(up) > 0 {
		_, _ = up[0].API.StopJob(ctx, "shop", true, api.WriteOptions{}) // a demo that failed early has none
		if _, err := up[0].API.StopJob(ctx, "hello", true, api.WriteOptions{}); err == nil {
			_, err = waitfor.True(ctx, 20*time.Second, 100*time.Millisecond, func(context.Context) error {
				for _, n := range up {
					if left := hellos(n); len(left) > 0 {
						return fmt.Errorf("allocations still run on %s", n.Name)
					}
				}
				return nil
			})
			if err != nil {
				fmt.Println("        ", err)
			}
		}
	}
	if err := s.bed.Destroy(); err != nil {
		return fmt.Errorf("clean up: %w", err)
	}
	// Before the disks go: they say whose the leftovers are. A process that was killed takes a moment to be gone.
	if _, err := waitfor.True(ctx, 5*time.Second, 20*time.Millisecond, func(context.Context) error {
		if left := s.bed.Leftovers(); len(left) > 0 {
			return fmt.Errorf("left behind:\n  %s", strings.Join(left, "\n  "))
		}
		return nil
	}); err != nil {
		return err
	}
	if err := os.RemoveAll(s.dir); err != nil {
		return fmt.Errorf("clean up: %w", err)
	}
	s.say("Cleaned up: no process, container, mount, cgroup or namespace is left behind.")
	return nil
}
