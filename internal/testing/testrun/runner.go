package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/internal/testing/tier"
)

// event is one line of `go test -json`; see `go doc test2json`.
type event struct{ Action, Package, Test, Output, Key string }

type testID struct{ pkg, name string }

// runner runs commands and merges their events.
type runner struct {
	mu              sync.Mutex
	events          io.Writer
	lastMessage     map[testID]string   // has an entry for every test that started
	slow            map[string][]string // names of the tests that tier.Slow skipped, by package
	complete        map[testID]bool     // by top-level test: it has ended, and no part of it was skipped
	skipped, failed []string
	passed          int
	errs            []error
}

func newRunner(events io.Writer) *runner {
	return &runner{events: events, lastMessage: map[testID]string{}, slow: map[string][]string{},
		complete: map[testID]bool{}}
}

// run runs all commands, also after one has failed.
func (r *runner) run(queues []queue) error {
	r.runQueues(queues)
	if r.passed == 0 {
		r.errs = append(r.errs, errors.New("no test passed"))
	}
	return errors.Join(r.errs...)
}

func (r *runner) runQueues(queues []queue) {
	var wg sync.WaitGroup
	for _, q := range queues {
		wg.Go(func() {
			var g errgroup.Group
			g.SetLimit(q.parallel)
			for _, c := range q.commands {
				g.Go(func() error { r.finish(c, r.goTest(c)); return nil })
			}
			_ = g.Wait() // finish collects the errors
		})
	}
	wg.Wait()
}

func (r *runner) goTest(c command) error {
	// `make check` runs vet.
	args := []string{"test", "-json", "-vet=off", "-timeout=60m", "-run=" + pattern(c.tests)}
	if !c.cached {
		args = append(args, "-count=1")
	}
	cmd := exec.Command("go", slices.Concat(args, c.flags, c.packages)...)
	cmd.Dir, cmd.Stderr = c.dir, os.Stderr
	// A higher GOGC saves a fifth of the time of the linker and the tests. Later values override earlier ones.
	cmd.Env = slices.Concat([]string{"GOGC=400", "RAPID_SEED=1"}, cmd.Environ(), c.env)
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 16<<20)
	for err == nil && lines.Scan() {
		err = r.add(lines.Bytes())
	}
	return errors.Join(err, lines.Err(), out.Close(), cmd.Wait())
}

// add records one line of output and passes it on.
func (r *runner) add(line []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	var e event
	if json.Unmarshal(line, &e) != nil {
		_, err := fmt.Fprintf(os.Stderr, "%s\n", line)
		return err
	}

	id := testID{strings.Replace(e.Package, module, ".", 1), e.Test}
	r.noteCompletion(id, e.Action)
	switch {
	case e.Action == "fail":
		r.failed = append(r.failed, fmt.Sprintf("FAIL %s %s", id.pkg, id.name))
	case e.Test == "":
	case e.Action == "run":
		r.lastMessage[id] = "no reason given"
	case e.Action == "output" && strings.HasPrefix(e.Output, " "):
		r.lastMessage[id] = strings.TrimSpace(e.Output)
	case e.Action == "attr" && e.Key == tier.SlowAttr:
		r.slow[id.pkg] = append(r.slow[id.pkg], id.name)
	case e.Action == "skip" && !slices.Contains(r.slow[id.pkg], id.name):
		r.skipped = append(r.skipped, fmt.Sprintf("SKIP %s %s: %s", id.pkg, id.name, r.lastMessage[id]))
	case e.Action == "pass":
		r.passed++
	}

	_, err := fmt.Fprintf(r.events, "%s\n", line)
	return err
}

func (r *runner) noteCompletion(id testID, action string) {
	top, _, isSubtest := strings.Cut(id.name, "/")
	key := testID{id.pkg, top}
	_, decided := r.complete[key] // subtests end before their parent

	switch action {
	case "skip":
		r.complete[key] = false
	case "pass", "fail":
		if !isSubtest && !decided {
			r.complete[key] = true
		}
	}
}

// finish records the result of a command.
func (r *runner) finish(c command, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if err != nil {
		what := fmt.Sprintf("%d packages", len(c.packages))
		if len(c.packages) == 1 {
			what = filepath.Join(c.dir, c.packages[0])
		}
		r.errs = append(r.errs, fmt.Errorf("go test of %s: %w", what, err))
		return
	}

	for _, name := range c.tests {
		if _, started := r.lastMessage[testID{c.packages[0], name}]; !started {
			r.errs = append(r.errs, fmt.Errorf("%s %s did not run", c.packages[0], name))
		}
	}
}

// summarize lists the skipped tests. It also repeats the names of failed tests, because CI shows only the end of a log.
func (r *runner) summarize(w io.Writer) {
	slices.Sort(r.skipped)
	for _, line := range slices.Concat(r.skipped, r.failed) {
		fmt.Fprintln(w, line)
	}

	slow := 0
	for _, names := range r.slow {
		slow += len(names)
	}
	if slow > 0 {
		fmt.Fprintf(w, "%d slow tests and the other real clusters run in make test-full\n", slow)
	}
}
