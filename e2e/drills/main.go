package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
)

// options holds the command-line settings.
type options struct {
	drover, hello string
	released      map[string]string // binaries of the releases that the drills need, by commit
	runs          int
	only          []string // names of the drills to run, in order; empty means all
	alone         bool     // run the drills in this process, as a single lane
	keepLogs      bool
}

func main() {
	var o options
	flag.StringVar(&o.drover, "drover", "bin/drover", "path of the drover binary to test")
	flag.StringVar(&o.hello, "hello", "bin/hello", "path of the example program that the jobs run")
	flag.IntVar(&o.runs, "runs", runsFromEnv(), "number of runs of each drill (RUNS)")
	flag.BoolVar(&o.alone, "alone", false, "run the named drills one after another instead of in lanes")
	flag.BoolVar(&o.keepLogs, "keep-logs", os.Getenv("KEEP") == "1", "keep the disks when a drill fails (KEEP=1)")
	if err := testbed.Main(false); err != nil { // does not return in a machine's init
		fmt.Fprintln(os.Stderr, "drills failed:", err)
		os.Exit(1)
	}
	flag.Parse()
	o.only = flag.Args()
	if err := start(o); err != nil {
		fmt.Fprintln(os.Stderr, "drills failed:", err)
		os.Exit(1)
	}
}

func runsFromEnv() int {
	if n, err := strconv.Atoi(os.Getenv("RUNS")); err == nil && n > 0 {
		return n
	}
	return 10
}

// start runs a single lane in this process, or each lane in a child process.
func start(o options) error {
	chosen, err := testbed.SelectByName("drill", drills(), func(d drill) string { return d.name }, o.only)
	if err != nil {
		return err
	}
	if len(chosen) == 1 {
		o.alone = true
	}
	ctx, cancel := testbed.SignalContext()
	defer cancel()
	if o.released, err = releasedBinaries(ctx, chosen); err != nil {
		return err
	}
	if !o.alone {
		return runLanes(o, chosen)
	}
	if err := testbed.Main(true); err != nil {
		return fmt.Errorf("drills require root and network namespaces: %w", err)
	}
	if err := testbed.AbsPaths(&o.drover, &o.hello); err != nil {
		return err
	}
	var failed []error
	for _, d := range chosen {
		if err := d.execute(ctx, o); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", d.name, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(failed...)
}

// runLanes runs the lanes concurrently, each in a child process.
func runLanes(o options, chosen []drill) error {
	lanes := map[int][]string{}
	length := map[int]time.Duration{}
	var longest time.Duration
	for _, d := range chosen {
		lanes[d.lane] = append(lanes[d.lane], d.name)
		length[d.lane] += d.setupTime() + time.Duration(d.runs(o))*d.runTime
		longest = max(longest, length[d.lane])
	}
	fmt.Fprintf(os.Stderr, "%d drills, %d runs each, in %d lanes: about %.0f minutes\n", len(chosen), o.runs,
		len(lanes), longest.Minutes())

	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt, syscall.SIGTERM) // the lanes get the terminal's signals too, and clean up
	defer signal.Stop(interrupts)

	var wg sync.WaitGroup
	var mu sync.Mutex
	var failed []error
	start := time.Now()
	for _, lane := range slices.Backward(slices.Sorted(maps.Keys(lanes))) {
		if lane == exclusiveLane {
			wg.Wait()
		}
		if len(interrupts) > 0 {
			break
		}

		names := lanes[lane]
		wg.Go(func() {
			runtime.LockOSThread() // Pdeathsig fires when the starting thread exits
			defer runtime.UnlockOSThread()
			args := append([]string{"--alone", "--drover", o.drover, "--hello", o.hello, "--runs", strconv.Itoa(o.runs),
				"--keep-logs=" + strconv.FormatBool(o.keepLogs)}, names...)
			cmd := exec.Command("/proc/self/exe", args...)
			cmd.Args[0] = os.Args[0]
			cmd.Stdout = os.Stdout
			cmd.Stderr = os.Stderr
			cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
			if err := cmd.Run(); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failed = append(failed, fmt.Errorf("lane %d (%s): %w", lane, strings.Join(names, ", "), err))
			}
		})
	}
	wg.Wait()
	fmt.Fprintf(os.Stderr, "all drills took %.1f minutes\n", time.Since(start).Minutes())
	return errors.Join(failed...)
}
