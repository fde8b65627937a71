package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/testbed"
)

// subcommand describes one benchmark.
type subcommand struct {
	name, about string
	example     string
	machines    bool // whether it needs simulated machines
	// flags defines the benchmark's flags and returns the function to run after they have been parsed.
	flags func(*bench, *flag.FlagSet) func(context.Context) error
}

func subcommands() []subcommand {
	return []subcommand{
		{
			"agent", "the startup time and idle resource usage of a single node, and its memory per task",
			"--runs 1", true, agentFlags,
		}, {
			"node", "a node's memory, the start of 50 replicas and a volume's speed, beside Kubernetes, Nomad and ext4",
			"--only platforms --replicas 100", true, nodeFlags,
		}, {
			"network", "connections, throughput and DNS on the pod network, compared with direct connections",
			"--runs 1", true, networkFlags,
		}, {
			"sched", "the scheduler's CPU time per placement and its bin packing quality",
			"--nodes 1000 --count 1", false, schedFlags,
		}, {
			"c1m", "the time to run a million allocations on simulated nodes, and the correctness of the result",
			"--nodes 500 --jobs 100 --count 200", false, c1mFlags,
		}, {
			"ingress", "the cost of requests through `drover edge`, beside nginx and Traefik, and that of many routes",
			"--runs 1 --only http1,http2", true, ingressFlags,
		}, {
			"deploy", "the time to deploy a job, an update and a changed line, beside plain containerd and Compose",
			"--runs 1 --count 4", true, deployFlags,
		}, {
			"scaling", "the autoscaler's response to a load step, waking from zero, and the cost of collecting usage",
			"--only wake --runs 1", true, scalingFlags,
		}, {
			"storage", "PostgreSQL's throughput on a pool volume, its downtime during a move, the time to fail " +
				"over, and a backup and restore of 1 GB, compared with plain restic",
			"--only move --runs 1", true, storageFlags,
		}, {
			"failover", "failed and slow requests when a worker or the leader loses power, and the time to recover",
			"--runs 1", true, failoverFlags,
		}, {
			"mistakes", "how soon `drover deploy` names and rolls back each of eight ordinary mistakes",
			"--only port,crash --verbose", true, mistakesFlags,
		}, {
			"logs", "the CPU time that the output of tasks adds to their node and to the server that keeps its copy",
			"--for 20s", true, logsFlags,
		}, {
			"services", "the load on a server from 5,000 simulated nodes that watch 10,000 services",
			"--nodes 100 --services 200", false, servicesFlags,
		}, {
			"blocked", "the overhead that unplaceable jobs add to the scheduling of other jobs",
			"--nodes 100 --blocked 1000 --for 10s", false, blockedFlags,
		}, {
			"growth", "how CPU time and memory grow with ten times the jobs, variables or allocations on a node",
			"--only variables --idle 10s", true, growthFlags,
		}, {
			"ui", "the latency of the web UI's largest queries, and the load on an agent from open tabs",
			"--nodes 100 --jobs 10 --count 100 --for 5s", false, uiFlags,
		}, {
			"api", "job registrations and reads per second with three servers",
			"--clients 8 --runs 1", false, apiFlags,
		},
	}
}

// bench holds the settings and results of one benchmark.
type bench struct {
	drover, hello string // paths of the binaries
	dir           string // on a real disk; removed at the end
	runs          int
	results       []*result
	summary       func(io.Writer) error // if set, it replaces the table of all results
}

// newResult adds a result that has no target.
func (b *bench) newResult(name, unit string) *result { return b.newTarget(name, unit, "", 0) }

// newTarget adds a result with a target. Missing it is not an error; see result.failure.
func (b *bench) newTarget(name, unit, direction string, target float64) *result {
	r := &result{name: name, unit: unit, direction: direction, target: target}
	b.results = append(b.results, r)
	return r
}

// addRunsFlag defines --runs, for benchmarks that repeat their measurements.
func (b *bench) addRunsFlag(f *flag.FlagSet) {
	f.IntVar(&b.runs, "runs", 3, "number of runs; the median is reported")
}

// logf prints a progress message to standard error. Results go to standard output.
func logf(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

func main() {
	fleet.Main()
	fakeWorkerMain()
	logWriterMain()
	err := testbed.Main(false)
	if err == nil {
		err = run(os.Args[1:])
	}
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		logf("bench failed: %v", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	all := subcommands()
	i := -1
	if len(args) > 0 {
		i = slices.IndexFunc(all, func(s subcommand) bool { return s.name == args[0] })
	}
	if i < 0 {
		for _, s := range all {
			fmt.Printf("  bench %-8s %s\n", s.name, s.about)
		}
		if len(args) == 0 || strings.HasPrefix(args[0], "-") {
			return flag.ErrHelp
		}
		return fmt.Errorf("unknown subcommand %q", args[0])
	}
	return all[i].run(args[1:])
}

func (s subcommand) run(args []string) error {
	b := &bench{runs: 1}
	f := flag.NewFlagSet("bench "+s.name, flag.ContinueOnError)
	f.StringVar(&b.drover, "drover", "bin/drover", "path of the drover binary to measure")
	f.StringVar(&b.hello, "hello", "bin/hello", "path of the example program that the jobs run")
	f.StringVar(&b.dir, "dir", "/var/tmp", "directory on a real disk for temporary data")
	measure := s.flags(b, f)
	f.Usage = func() {
		fmt.Fprintf(f.Output(), "Measures %s.\n\nExample: bench %s %s\n\n", s.about, s.name, s.example)
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	if f.NArg() > 0 || b.runs < 1 {
		return fmt.Errorf("expected only flags, and --runs of at least 1; see bench %s --help", s.name)
	}
	if s.machines {
		if err := testbed.Main(true); err != nil {
			return err
		}
	}
	if err := testbed.AbsPaths(&b.drover, &b.hello, &b.dir); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(b.dir, "drover-bench-")
	if err != nil {
		return err
	}
	b.dir = dir
	ctx, cancel := testbed.SignalContext()
	defer cancel()
	err = gauge.PrintMachine(dir)
	if err == nil {
		err = measure(ctx)
	}
	return errors.Join(err, b.report(os.Stdout, s.name), os.RemoveAll(dir))
}

// report prints the results, and returns an error if any is wrong or was not measured. It is also called after a
// failure, for those measured until then.
func (b *bench) report(w io.Writer, name string) error {
	var failures []error
	for _, r := range b.results {
		if err := r.print(w, name); err != nil {
			return err
		}
		if !r.valid() {
			failures = append(failures, fmt.Errorf("%s: %s", r.name, r.verdict()))
		}
	}

	if b.summary != nil {
		return errors.Join(append(failures, b.summary(w))...)
	}
	return errors.Join(append(failures, printTable(w, b.results))...)
}
