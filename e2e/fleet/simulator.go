package fleet

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/internal/pause"
)

// agentsArg is the argument that makes the program run the simulated agents.
const agentsArg = "simulated-agents"

// maxJoining is how many nodes join a secure cluster at the same time.
const maxJoining = 16

// simConfig configures the simulator process. It is the first line on the process's standard input.
type simConfig struct {
	Plan      Plan
	Servers   []string // peer addresses
	JoinToken string   // "" for an open cluster
}

// Counts holds the statistics of the simulated agents.
type Counts struct {
	Registered int64 // nodes that are connected to the servers
	Running    int64 // allocations that have been reported as running and acknowledged, each counted once
	Failure    string

	Updates     int64 // responses that contained service updates
	UpdateBytes int64 // bytes received in all responses to service watches
}

// Main must be called first by every program that uses the package. It does not return in the simulator process.
func Main() {
	if len(os.Args) != 2 || os.Args[1] != agentsArg {
		return
	}
	if err := simulate(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "simulated agents:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// Commands for the simulator process. It responds to each with one line of Counts.
const (
	cmdCounts = "counts"
	cmdFail   = "fail "  // followed by the number of allocations to fail, spread over the agents
	cmdWatch  = "follow" // the agents start watching services
)

// simulate runs the agents until in is closed.
func simulate(in io.Reader, out io.Writer) error {
	lines := bufio.NewScanner(in)
	if !lines.Scan() {
		return fmt.Errorf("read the configuration: %w", io.ErrUnexpectedEOF)
	}
	var o simConfig
	if err := json.Unmarshal(lines.Bytes(), &o); err != nil {
		return fmt.Errorf("read the configuration: %w", err)
	}
	if err := RaiseFileLimit(uint64(3*o.Plan.Nodes) + 64); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	var all nodeSet
	joining := make(chan struct{}, maxJoining)
	for i := range o.Plan.Nodes {
		s, err := newSimNode(o, i)
		if err != nil {
			return err
		}
		all.nodes = append(all.nodes, s)
		g.Go(func() error {
			// Stagger the starts over the first lease period, or the polls would stay in bursts.
			if err := pause.For(ctx, time.Duration(i)*time.Millisecond); err != nil {
				return err
			}
			if o.JoinToken != "" {
				joining <- struct{}{}
				err := s.dialer.join(ctx, serverOrder(o, i)[0], o.JoinToken, o.Plan.Node(i))
				<-joining
				if err != nil {
					s.joinErr.Store(&err)
					return err
				}
			}
			return s.Run(ctx)
		})
	}
	enc := json.NewEncoder(out)
	for lines.Scan() {
		if n, ok := strings.CutPrefix(lines.Text(), cmdFail); ok {
			all.fail(n)
		}
		if lines.Text() == cmdWatch {
			if err := all.watchServices(ctx, o); err != nil {
				return fmt.Errorf("watch the services: %w", err)
			}
		}
		if err := enc.Encode(all.count()); err != nil {
			return err
		}
	}
	cancel()
	all.watchers.Wait()
	if err := g.Wait(); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// nodeSet holds all simulated nodes. next is the node on which an allocation fails next.
type nodeSet struct {
	nodes []*simNode
	next  int

	watchers sync.WaitGroup
	stats    watchStats
}

// count returns the statistics of all nodes.
func (ns *nodeSet) count() (sum Counts) {
	for _, n := range ns.nodes {
		if err := n.joinErr.Load(); err != nil {
			return Counts{Failure: (*err).Error()}
		}
		if err := n.Health(); err != nil {
			sum.Failure = err.Error()
		} else {
			sum.Registered++
		}
		n.runner.mu.Lock()
		sum.Running += n.acked
		n.runner.mu.Unlock()
	}
	sum.Updates, sum.UpdateBytes = ns.stats.updates.Load(), ns.stats.bytes.Load()
	return sum
}

// fail fails up to number allocations, taking one from each node in turn.
func (ns *nodeSet) fail(number string) {
	n, err := strconv.Atoi(number)
	if err != nil {
		return // the caller sees that nothing failed
	}
	for idle := 0; n > 0 && idle < len(ns.nodes); ns.next++ {
		idle++
		if ns.nodes[ns.next%len(ns.nodes)].fail() {
			n, idle = n-1, 0
		}
	}
}
