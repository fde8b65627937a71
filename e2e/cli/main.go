package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/e2e/testbed"
)

// options holds the command-line settings.
type options struct {
	drover, hello string
	stories       string // directory of the stories
	only          string // names of stories, separated by commas
	rewrite       bool
	keepLogs      bool
}

func main() {
	if len(os.Args) > 1 && slices.Contains(helperCommands(), os.Args[1]) {
		if err := runHelper(os.Args[1], os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	var o options
	flag.StringVar(&o.drover, "drover", "bin/drover", "path of the drover binary to test")
	flag.StringVar(&o.hello, "hello", "bin/hello", "path of the example program that the jobs run")
	flag.StringVar(&o.stories, "stories", "e2e/cli/testdata", "directory of the stories")
	flag.StringVar(&o.only, "story", "", "run only these stories (names, separated by commas)")
	flag.BoolVar(&o.rewrite, "rewrite", false, "accept the current output")
	flag.BoolVar(&o.keepLogs, "keep-logs", os.Getenv("KEEP") == "1",
		"keep the nodes' data after a failure (KEEP=1)")
	if len(os.Args) < 2 || os.Args[1] != "testbed-init" {
		flag.Parse()
	}
	namespaces := testbed.Main(true)
	err := testbed.AbsPaths(&o.drover, &o.hello, &o.stories)
	if err == nil {
		ctx, cancel := testbed.SignalContext()
		ctx, timeout := context.WithTimeout(ctx, 40*time.Minute)
		err = run(ctx, o, namespaces)
		timeout()
		cancel()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "\ntest-cli failed:", err)
		os.Exit(1)
	}
}

// run runs each story on a secure or an open cluster.
func run(ctx context.Context, o options, namespaces error) error {
	paths, err := storyFiles(o)
	if err != nil {
		return err
	}
	byKind := map[bool][]string{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		open := strings.Contains(heading(text), "Open cluster.")
		byKind[open] = append(byKind[open], path)
	}
	start, failed := time.Now(), 0
	for _, open := range []bool{false, true} {
		if len(byKind[open]) == 0 {
			continue
		}
		n, err := runOnCluster(ctx, o, testbed.Options{Open: open, Loopback: namespaces != nil}, byKind[open])
		if err != nil {
			return err
		}
		failed += n
	}
	fmt.Printf("Stories took %.0f s.\n%d passed, %d failed\n", time.Since(start).Seconds(), len(paths)-failed, failed)
	if failed > 0 {
		return fmt.Errorf("%d stories failed", failed)
	}
	return nil
}

// heading returns the first line of a story.
func heading(story []byte) string {
	line, _, _ := strings.Cut(string(story), "\n")
	return line
}

// runOnCluster starts a cluster, runs stories on it and returns how many failed.
func runOnCluster(ctx context.Context, o options, opts testbed.Options, paths []string) (failed int, err error) {
	dir, err := os.MkdirTemp("", "drover-cli-") // short, because a socket path is limited to 107 bytes
	if err != nil {
		return 0, err
	}
	start := time.Now()
	opts.Dir = dir
	opts.Drover = o.drover
	opts.Servers = 3
	opts.Clients = 2
	opts.Driver = testbed.DriverExec
	bed, err := testbed.New(opts)
	if err != nil {
		return 0, errors.Join(err, testbed.RemoveTraces(dir), os.RemoveAll(dir))
	}
	defer func() {
		err = errors.Join(err, bed.Destroy())
		if (err != nil || failed > 0) && o.keepLogs {
			fmt.Println("the nodes' data is in", dir)
			return
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	if _, err := bed.WaitReady(ctx, time.Minute); err != nil {
		return 0, err
	}
	label := "A secure"
	if opts.Open {
		label = "An open"
	}
	fmt.Printf("%s cluster of 3 servers and 2 workers is ready after %.1f s.\n", label, time.Since(start).Seconds())
	return runStories(ctx, o, bed, paths)
}

// runStories runs the stories in sequence and returns how many failed.
func runStories(ctx context.Context, o options, bed *testbed.Testbed, paths []string) (failed int, err error) {
	for _, path := range paths {
		if ctx.Err() != nil {
			return failed, ctx.Err()
		}
		if err := runStory(ctx, o, bed, path); err != nil {
			failed++
			fmt.Printf("FAIL  %s\n%v\n", storyName(path), err)
		}
	}
	return failed, nil
}

// runStory runs one story and compares or rewrites its output.
func runStory(ctx context.Context, o options, bed *testbed.Testbed, path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if strings.HasSuffix(heading(text), "Needs root.") && (bed.Loopback || testbed.OuterUID() != 0) {
		fmt.Printf("skip  %s: containers require root\n", storyName(path))
		return nil
	}
	start := time.Now()
	got, err := execute(ctx, o, bed, string(text))
	if err != nil {
		return fmt.Errorf("%w\nOutput so far:\n%s", err, lastLines(got))
	}
	if o.rewrite && got != string(text) {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			return err
		}
		fmt.Printf("wrote %s, %.1f s\n", storyName(path), time.Since(start).Seconds())
		return nil
	}
	if diff := cmp.Diff(strings.Split(string(text), "\n"), strings.Split(got, "\n")); diff != "" {
		return fmt.Errorf("(-want +got; use -rewrite to accept)\n%s", diff)
	}
	fmt.Printf("ok    %s, %.1f s\n", storyName(path), time.Since(start).Seconds())
	return nil
}

// lastLines returns the end of a story's output, for an error message.
func lastLines(output string) string {
	lines := strings.Split(strings.TrimRight(output, "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-30):], "\n")
}

func storyName(path string) string { return strings.TrimSuffix(filepath.Base(path), ".txt") }

// storyFiles returns the paths of the selected stories.
func storyFiles(o options) ([]string, error) {
	all, err := filepath.Glob(filepath.Join(o.stories, "*.txt"))
	if err != nil || len(all) == 0 {
		return nil, fmt.Errorf("no stories in %s: %w", o.stories, err)
	}
	var names []string
	if o.only != "" {
		names = strings.Split(o.only, ",")
	}
	return testbed.SelectByName("story", all, storyName, names)
}
