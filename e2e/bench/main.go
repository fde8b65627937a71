package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/testbed"
)

// subcommand is one thing that is measured.
type subcommand struct {
	name, about string
	example     string
	machines    bool // it makes machines of namespaces
	// flags declares its own flags, and returns what measures once they are read.
	flags func(*bench, *flag.FlagSet) func(context.Context) error
}

func subcommands() []subcommand {
	return []subcommand{
		{
			"agent", "one agent on a machine of its own: how soon it is ready, and what it needs when idle",
			"--runs 1", true, agentFlags,
		}, {
			"network", "allocations with addresses of their own: connections, services, names, beside plain ones",
			"--runs 1", true, networkFlags,
		}, {
			"sched", "the planner alone: processor time for each allocation placed, and how well it packs",
			"--nodes 1000 --count 1", false, schedFlags,
		}, {
			"c1m", "a million allocations on simulated nodes: how long until all run, and whether all is right",
			"--nodes 500 --jobs 100 --count 200", false, c1mFlags,
		}, {
			"ingress", "requests from outside through `drover edge`, beside nginx",
			"--runs 1 --for 2s", true, ingressFlags,
		}, {
			"services", "what 5,000 simulated nodes that follow 10,000 services cost a server",
			"--nodes 100 --services 200", false, servicesFlags,
		}, {
			"blocked", "what jobs that fit nowhere cost those that do",
			"--nodes 100 --blocked 1000 --for 10s", false, blockedFlags,
		}, {
			"ui", "how soon the web UI's largest questions are answered, and what open tabs cost an agent",
			"--nodes 100 --jobs 10 --count 100 --for 5s", false, uiFlags,
		}, {
			"api", "jobs registered and read, a second, with three servers",
			"--clients 8 --runs 1", false, apiFlags,
		},
	}
}

// bench is one run of a subcommand.
type bench struct {
	drover, hello string // binaries
	dir           string // on a real disk; removed at the end
	runs          int
	figures       []*figure
}

// figure begins one that is for information.
func (b *bench) figure(name, unit string) *figure { return b.bound(name, unit, "", 0) }

// bound begins one that must hold.
func (b *bench) bound(name, unit, sense string, bound float64) *figure {
	f := &figure{name: name, unit: unit, sense: sense, bound: bound}
	b.figures = append(b.figures, f)
	return f
}

// repeated declares the flag of those that measure more than once.
func (b *bench) repeated(f *flag.FlagSet) {
	f.IntVar(&b.runs, "runs", 3, "how often each figure is measured; the medians count")
}

// say tells who waits what is done now; what was measured goes to the standard output.
func say(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

func main() {
	fleet.Main()
	err := testbed.Main(false)
	if err == nil {
		err = run(os.Args[1:])
	}
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		say("bench failed: %v", err)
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
		return fmt.Errorf("there is no subcommand %q", args[0])
	}
	return all[i].run(args[1:])
}

func (s subcommand) run(args []string) error {
	b := &bench{runs: 1}
	f := flag.NewFlagSet("bench "+s.name, flag.ContinueOnError)
	f.StringVar(&b.drover, "drover", "bin/drover", "binary to measure")
	f.StringVar(&b.hello, "hello", "bin/hello", "program that it runs")
	f.StringVar(&b.dir, "dir", "/var/tmp", "directory on a real disk, for the data while this runs")
	measure := s.flags(b, f)
	f.Usage = func() {
		fmt.Fprintf(f.Output(), "Measures %s.\n\nExample: bench %s %s\n\n", s.about, s.name, s.example)
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	if f.NArg() > 0 || b.runs < 1 {
		return fmt.Errorf("want flags only, and --runs 1 or more: see bench %s --help", s.name)
	}
	if s.machines {
		if err := testbed.Main(true); err != nil {
			return err
		}
	}
	if err := testbed.Absolute(&b.drover, &b.hello, &b.dir); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(b.dir, "drover-bench-")
	if err != nil {
		return err
	}
	b.dir = dir
	ctx, cancel := testbed.Interruptible()
	defer cancel()
	err = gauge.PrintMachine(dir)
	if err == nil {
		err = measure(ctx)
	}
	return errors.Join(err, b.report(s.name), os.RemoveAll(dir))
}

// report prints what was measured, also when something went wrong afterwards.
func (b *bench) report(name string) error {
	for _, f := range b.figures {
		if err := f.print(os.Stdout, name); err != nil {
			return err
		}
	}
	fmt.Println()
	missed, err := table(os.Stdout, b.figures)
	if missed > 0 {
		err = errors.Join(err, fmt.Errorf("%d of %d figures are not as they should be", missed, len(b.figures)))
	}
	return err
}
