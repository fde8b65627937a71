package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/e2e/caller"
	"github.com/drover-io/drover/e2e/testbed"
)

const (
	// The targets, in seconds from the start of `drover deploy`.
	maxTimeToCause = 15
	maxTimeToExit  = 60

	shopHost = "shop.example.com"
)

// mistake is an update that must fail.
type mistake struct {
	name  string
	tag   string // see pushImages
	flags string
	cause string // part of the line that names it
}

func mistakes() []mistake {
	return []mistake{
		{"tag", "typo", "", "does not exist"},
		{"port", "1", "--port 3000", ":8080, not on port 3000"},
		{"loopback", "1", "--env HELLO_ADDR=127.0.0.1:8080", "127.0.0.1:8080 (loopback only)"},
		{"secret", "1", "--secret PASSWORD", "does not exist"},
		{"oom", "1", "--memory 32 --env HELLO_MEMORY=100", "memory limit of 32 MiB"},
		{"crash", "1", "--env HELLO_CRASH=soon", `parse HELLO_CRASH "soon"`},
		{"memory", "1", "--memory 4000000", "memory"},
		{"architecture", "foreign", "", "wrong architecture"},
		{"architecture-index", "foreign-index", "", "wrong architecture"},
		{"architecture-binary", "foreign-binary", "", "wrong architecture"},
	}
}

// mistakesBench deploys mistakes over a version that serves requests.
type mistakesBench struct {
	*bench
	verbose    bool
	node       *testbed.Node
	repository string
}

func mistakesFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	m := &mistakesBench{bench: b}
	only := f.String("only", "", "comma-separated names of the mistakes to make; default all")
	f.BoolVar(&m.verbose, "verbose", false, "print the output of every deployment")

	return func(ctx context.Context) error {
		selected := slices.DeleteFunc(mistakes(), func(x mistake) bool {
			return *only != "" && !slices.Contains(strings.Split(*only, ","), x.name)
		})
		if len(selected) <= strings.Count(*only, ",") {
			return fmt.Errorf("--only %s names an unknown mistake", *only)
		}

		o := testbed.Options{Dir: b.dir, Drover: b.drover, Servers: 1, Driver: testbed.DriverContainerd}
		return testbed.With(ctx, o, time.Minute, func(bed *testbed.Testbed) error {
			m.node = bed.Nodes[0]
			return m.run(ctx, selected)
		})
	}
}

func (m *mistakesBench) run(ctx context.Context, selected []mistake) error {
	registry, err := startRegistry(m.node)
	if err != nil {
		return err
	}
	defer registry.Close()
	m.repository = registry.Listener.Addr().String() + "/shop"
	if err := m.pushImages(ctx); err != nil {
		return err
	}

	if err := m.node.Do(ctx, "deploy", m.repository+":1", "--name", "shop", "--port", "8080",
		"--host", shopHost); err != nil {
		return err
	}
	if err := poll(ctx, func(ctx context.Context) error {
		return caller.Get(ctx, m.ingress(), shopHost).Err
	}); err != nil {
		return err
	}

	for _, x := range selected {
		if err := m.measure(ctx, x); err != nil {
			return fmt.Errorf("%s: %w", x.name, err)
		}
	}
	return nil
}

func (m *mistakesBench) ingress() string { return fmt.Sprintf("%s:80", m.node.IP) }

// measure makes one mistake while it sends requests to the job.
func (m *mistakesBench) measure(ctx context.Context, x mistake) error {
	logf("making the mistake %q", x.name)
	named := m.newTarget(x.name+"-cause", "s", atMost, maxTimeToCause)
	exited := m.newTarget(x.name+"-exit", "s", atMost, maxTimeToExit)

	var load sync.WaitGroup
	var failures []error
	loadCtx, stop := context.WithCancel(ctx)
	load.Go(func() {
		caller.Load(loadCtx, []string{m.ingress()}, shopHost, 20, func(r caller.Result) {
			if r.Err != nil {
				failures = append(failures, r.Err)
			}
		})
	})
	output, err := m.deploy(ctx, x, named, exited)
	stop()
	load.Wait()

	if last := caller.Get(ctx, m.ingress(), shopHost); last.Err != nil {
		failures = append(failures, last.Err)
	}
	if len(failures) > 0 {
		exited.failure = fmt.Sprintf("%d requests failed, the first with: %v", len(failures), failures[0])
	}
	if m.verbose || !named.meetsTarget() || !exited.meetsTarget() {
		logf("%s", output)
	}
	return err
}

// deploy runs `drover deploy`, and records when it names the cause and when it exits.
func (m *mistakesBench) deploy(ctx context.Context, x mistake, named, exited *result) (output string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute) // far above the target, because this fails the benchmark
	defer cancel()
	args := append([]string{"deploy", m.repository + ":" + x.tag, "--name", "shop"}, strings.Fields(x.flags)...)
	cmd := exec.CommandContext(ctx, m.drover, args...)
	cmd.Env = append(os.Environ(), m.node.Env()...)
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	cmd.Stderr = cmd.Stdout

	started := time.Now()
	if err := cmd.Start(); err != nil {
		return "", err
	}
	lines := bufio.NewScanner(pipe)
	for lines.Scan() {
		output += lines.Text() + "\n"
		if len(named.values) == 0 && strings.Contains(lines.Text(), x.cause) {
			named.add(time.Since(started).Seconds())
		}
	}
	_ = cmd.Wait() // the exit code is checked below
	exited.add(time.Since(started).Seconds())

	if len(named.values) == 0 {
		named.failure = fmt.Sprintf("the output lacks %q", x.cause)
	}
	if code := cmd.ProcessState.ExitCode(); code != 1 {
		exited.failure = fmt.Sprintf("exit code %d, want 1", code)
	}
	return output, errors.Join(lines.Err(), ctx.Err())
}
