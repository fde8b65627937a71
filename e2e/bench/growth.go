package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// growthFactor is the ratio of the sizes that are compared, and the target for the ratios of their costs.
	growthFactor = 10
	// maxFillRatio is the target for creating all objects. That has no fixed part, and takes n·log n in a tree.
	maxFillRatio = 12
	// growthTimeout limits each wait for a cluster. It allows for a busy host.
	growthTimeout = 10 * time.Minute
	// growthSettle is the time for the work that follows a change, such as reports and the service table.
	growthSettle = 300 * time.Millisecond
	// The numbers of changes and of scans whose CPU time is averaged in one run.
	changesPerRun, scansPerRun = 10, 2
)

// growthBench compares, for each subject, a cluster of the usual size with one of ten times that size.
//
// A cost that is a + b·n has a ratio below 10 by a margin that grows with the fixed part a, and a quadratic one
// approaches 100. To keep noise within that margin, all figures are totals of a cluster's two processes, never
// differences; times are CPU times; and both clusters exist at once and take turns, so that other load on the host
// affects them alike. A scan has almost no fixed part, so its ratio is about 10 and has no target.
type growthBench struct {
	*bench
	idle  time.Duration
	bed   *testbed.Testbed
	pairs []growthPair
}

type growthPair struct {
	growthSubject
	clusters [2]*growthCluster // the usual size, and ten times that
}

// growthCluster is a secure cluster of a server, which is the real binary, and a worker with the fake driver.
type growthCluster struct {
	size           int
	server, worker *testbed.Node
	api            *api.Client
	pids           []int
	serial         int // distinguishes the changes
}

func growthFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	g := &growthBench{bench: b}
	only := f.String("only", "", "measure only jobs, variables or allocations")
	f.DurationVar(&g.idle, "idle", 30*time.Second, "how long to observe the idle clusters")
	return func(ctx context.Context) (err error) {
		subjects := slices.DeleteFunc(growthSubjects(), func(s growthSubject) bool {
			return *only != "" && s.name != *only
		})
		if len(subjects) == 0 || g.idle < time.Second {
			return errors.New("--only must be jobs, variables or allocations, and --idle at least 1s")
		}
		defer func() {
			if g.bed != nil {
				err = errors.Join(err, g.bed.Destroy())
			}
		}()
		for _, s := range subjects {
			if err := g.addPair(ctx, s); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
		return g.measure(ctx)
	}
}

// addPair creates and fills the clusters of a subject.
func (g *growthBench) addPair(ctx context.Context, s growthSubject) error {
	p := growthPair{growthSubject: s}
	var seconds [2]float64
	for i, size := range []int{s.usual, growthFactor * s.usual} {
		c, err := g.addCluster(ctx, size)
		if err != nil {
			return err
		}
		before, err := c.cpu()
		if err != nil {
			return err
		}
		begin := time.Now()
		if err := s.fill(c, ctx); err != nil {
			return err
		}
		after, err := c.cpu()
		if err != nil {
			return err
		}
		logf("created %d %s in %.1f s", size, s.name, time.Since(begin).Seconds())
		p.clusters[i], seconds[i] = c, (after - before).Seconds()
	}

	fill := g.compare(p, "fill", "s", atMost)
	fill.ratio.target = maxFillRatio
	fill.add(seconds)
	g.pairs = append(g.pairs, p)
	return nil
}

func (g *growthBench) addCluster(ctx context.Context, size int) (*growthCluster, error) {
	nodes, err := g.startMachines()
	if err != nil {
		return nil, err
	}
	if _, err := g.bed.WaitNodesReady(ctx, growthTimeout, nodes); err != nil {
		return nil, err
	}
	c := &growthCluster{size: size, server: nodes[0], worker: nodes[1], api: nodes[0].API}
	for _, n := range nodes {
		agents := testbed.Named(n.Processes(), filepath.Base(n.Binary))
		i := slices.IndexFunc(agents, func(p testbed.Process) bool { return slices.Contains(p.Args, "--config") })
		if i < 0 {
			return nil, fmt.Errorf("no agent is running on %s", n.Name)
		}
		c.pids = append(c.pids, agents[i].PID)
	}
	return c, nil
}

// startMachines starts the server and the worker of another cluster.
func (g *growthBench) startMachines() ([]*testbed.Node, error) {
	if g.bed != nil {
		return g.bed.AddCluster(1, 1)
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	g.bed, err = testbed.New(testbed.Options{
		Dir: g.dir, Drover: g.drover, Servers: 1, Clients: 1, ServersOnly: true,
		Prepare: func(n *testbed.Node) error {
			n.Binary = self
			if n.Server {
				n.Binary = g.drover
			}
			return nil
		},
	})
	if err != nil {
		return nil, err
	}
	return g.bed.Nodes, nil
}

// comparison holds the results of one figure of a pair.
type comparison struct {
	sizes [2]*result
	ratio *result
}

// compare adds the results of a figure. direction is that of the ratio's target.
func (g *growthBench) compare(p growthPair, figure, unit, direction string) (c comparison) {
	for i, cluster := range p.clusters {
		c.sizes[i] = g.newResult(fmt.Sprintf("%s-%s-%d", p.name, figure, cluster.size), unit)
	}
	c.ratio = g.newTarget(p.name+"-"+figure+"-ratio", "×", direction, growthFactor)
	return c
}

func (c comparison) add(values [2]float64) {
	c.sizes[0].add(values[0])
	c.sizes[1].add(values[1])
	c.ratio.add(values[1] / values[0])
}

func (g *growthBench) measure(ctx context.Context) error {
	logf("observing the idle clusters for %s", g.idle)
	idle, err := g.idleCPU(ctx)
	if err != nil {
		return err
	}
	for i, p := range g.pairs {
		g.compare(p, "idle-cpu", "% of a core", atMost).add(idle[i])
		var memory [2]float64
		for k, c := range p.clusters {
			used, err := usages(c.pids)
			if err != nil {
				return err
			}
			memory[k] = float64(used[0].RSS+used[1].RSS) / 1e6
		}
		g.compare(p, "memory", "MB", atMost).add(memory)
		if err := g.repeat(ctx, p, g.compare(p, "change", "ms", atMost), changesPerRun, p.change); err != nil {
			return fmt.Errorf("change %s: %w", p.name, err)
		}
		if err := g.repeat(ctx, p, g.compare(p, "scan", "ms", ""), scansPerRun, p.scan); err != nil {
			return fmt.Errorf("scan %s: %w", p.name, err)
		}
	}
	return nil
}

// idleCPU observes all clusters at once, and returns their CPU usage in percent of a core.
func (g *growthBench) idleCPU(ctx context.Context) ([][2]float64, error) {
	const afterFilling = 5 * time.Second
	percent := make([][2]float64, len(g.pairs))
	for _, step := range []struct {
		wait time.Duration
		sign float64
	}{{afterFilling, -1}, {g.idle, 1}} {
		if err := pause.For(ctx, step.wait); err != nil {
			return nil, err
		}
		for i, p := range g.pairs {
			for k, c := range p.clusters {
				used, err := c.cpu()
				if err != nil {
					return nil, err
				}
				percent[i][k] += step.sign * 100 * used.Seconds() / g.idle.Seconds()
			}
		}
	}
	return percent, nil
}

// repeat measures the mean CPU time of an operation in each run, alternating between the clusters.
func (g *growthBench) repeat(ctx context.Context, p growthPair, into comparison, times int, do growthOperation) error {
	for range g.runs {
		var millis [2]float64
		for i, c := range p.clusters {
			used, err := c.cost(ctx, times, do)
			if err != nil {
				return err
			}
			millis[i] = 1000 * used.Seconds() / float64(times)
		}
		into.add(millis)
	}
	return nil
}

// cost returns the CPU time that the cluster uses for several operations, one after another.
func (c *growthCluster) cost(ctx context.Context, times int, do growthOperation) (time.Duration, error) {
	before, err := c.cpu()
	if err != nil {
		return 0, err
	}
	for range times {
		c.serial++
		if err := do(c, ctx); err != nil {
			return 0, err
		}
	}
	if err := pause.For(ctx, growthSettle); err != nil {
		return 0, err
	}
	after, err := c.cpu()
	return after - before, err
}

// cpu returns the total CPU time of the server and the worker.
func (c *growthCluster) cpu() (sum time.Duration, err error) {
	for _, pid := range c.pids {
		used, err := gauge.CPUTime(pid)
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}
