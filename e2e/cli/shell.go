package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/story"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	// lineTimeout limits one command line. It is generous, because it only catches commands that hang.
	lineTimeout = 3 * time.Minute
	// waitTimeout limits one wait.
	waitTimeout = 2 * time.Minute
)

// prelude defines the shell functions. It is prepended to every command line.
const prelude = `alloc() { drover alloc status -A -json | "$CLI_STORIES" newest "$1"; }
image() { "$CLI_STORIES" image "$HELLO" "$@"; }
get() { "$CLI_STORIES" get "$1"; }
serve() { exec "$CLI_STORIES" serve "$@"; }
by() { IFS= read -r head; printf '%s\n' "$head"; sort -k"$1,$1"; }
`

// shellRunner runs the command lines of a story in a shell.
type shellRunner struct {
	ctx     context.Context
	opts    options
	bed     *testbed.Testbed
	tmp     string
	env     []string
	version *regexp.Regexp // matches the binary's version
	err     error          // first error of the runner itself, as opposed to a command
}

var _ story.Runner = (*shellRunner)(nil)

// execute runs a story, cleans up the cluster and returns the transcript.
func execute(ctx context.Context, o options, bed *testbed.Testbed, text string) (string, error) {
	tmp, err := os.MkdirTemp("", "drover-story-")
	if err != nil {
		return "", err
	}
	r := &shellRunner{ctx: ctx, opts: o, bed: bed, tmp: tmp}
	if err := r.setEnv(); err != nil {
		return "", errors.Join(err, os.RemoveAll(tmp))
	}
	got := story.Run(text, r)
	return got, errors.Join(r.err, r.resetCluster(), os.RemoveAll(tmp))
}

func (r *shellRunner) setEnv() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	bin := filepath.Join(r.tmp, ".bin")
	if err := errors.Join(os.Mkdir(bin, 0o755), os.Symlink(r.opts.drover, filepath.Join(bin, "drover"))); err != nil {
		return err
	}
	r.env = []string{
		"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + r.tmp, "TMP=" + r.tmp, "HELLO=" + r.opts.hello, "TERM=xterm",
		"TZ=UTC", "LC_ALL=C.UTF-8", testbed.NoDocker,
		"CLI_STORIES=" + self,
		"HOSTIP=" + r.bed.Wire.HostIP().String(), "M1IP=" + r.bed.Nodes[0].IP.String(),
	}
	r.env = append(r.env, r.bed.Nodes[0].Env()...)
	nodes, _, err := r.bed.Nodes[0].API.Nodes(r.ctx, api.QueryOptions{})
	if err != nil {
		return err
	}
	agentInfo, err := r.bed.Nodes[0].API.AgentSelf(r.ctx)
	if err != nil {
		return err
	}
	r.version = regexp.MustCompile(`(\s)` + regexp.QuoteMeta(agentInfo.Version) + `\b`)
	for i, m := range r.bed.Nodes {
		r.env = append(r.env, fmt.Sprintf("M%d=%s", i+1, m.Addr()))
		for _, n := range nodes {
			if n.Name == m.Name {
				r.env = append(r.env, fmt.Sprintf("N%d=%s", i+1, n.ID))
			}
		}
	}
	return nil
}

// shell runs a line, and returns its output and exit code.
func (r *shellRunner) shell(line string) (string, int) {
	ctx, cancel := context.WithTimeout(r.ctx, lineTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", prelude+line)
	cmd.Dir, cmd.Env = r.opts.stories, r.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return out.String() + fmt.Sprintf("[timed out after %s]\n", lineTimeout), -1
	case err != nil && !errors.As(err, &exit):
		r.fail(fmt.Errorf("run %q: %w", line, err))
	}
	return out.String(), cmd.ProcessState.ExitCode()
}

func (r *shellRunner) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

// Exec runs a command line.
func (r *shellRunner) Exec(line string) string {
	if r.err != nil || r.ctx.Err() != nil {
		return ""
	}
	out, code := r.shell(line)
	if code == 0 && story.RequestsJSON(strings.Fields(line)) && !strings.ContainsAny(line, "|>") {
		shape, err := story.Outline(out)
		if err != nil {
			shape = fmt.Sprintf("[no JSON: %v]\n%s", err, out)
		}
		out = shape
	}
	return story.FormatResult(r.normalize(out), code)
}

// normalize replaces the values that differ between clusters with placeholders.
func (r *shellRunner) normalize(text string) string {
	text = strings.ReplaceAll(strings.ReplaceAll(text, r.tmp, "$TMP"), r.opts.hello, "$HELLO")
	text = strings.ReplaceAll(text, r.bed.Wire.HostIP().String(), "HOSTIP")
	for i, n := range r.bed.Nodes {
		text = strings.ReplaceAll(text, n.HostPort(), fmt.Sprintf("M%d", i+1))
		if !r.bed.Loopback {
			text = strings.ReplaceAll(text, n.IP.String(), fmt.Sprintf("IP%d", i+1))
		}
	}
	return story.NormalizePortable(r.version.ReplaceAllString(text, "${1}BUILD"))
}

// Wait waits for allocations of a job, or until a command succeeds.
func (r *shellRunner) Wait(line string) {
	if r.err != nil || r.ctx.Err() != nil {
		return
	}
	check := func(context.Context) error { return r.checkAllocs(line) }
	if command, ok := strings.CutPrefix(line, "until "); ok {
		check = func(context.Context) error {
			out, code := r.shell(command)
			if code != 0 {
				return fmt.Errorf("exit %d: %s", code, out)
			}
			return nil
		}
	}
	if _, err := waitfor.Poll(r.ctx, waitTimeout, 50*time.Millisecond, check); err != nil {
		r.fail(fmt.Errorf("= %s: %w", line, err))
	}
}

// checkAllocs checks a condition of the form "JOB N STATUS".
func (r *shellRunner) checkAllocs(line string) error {
	f := strings.Fields(line)
	if len(f) != 3 {
		return fmt.Errorf("expected \"= JOB N STATUS\" or \"= until COMMAND\"")
	}
	want, err := strconv.Atoi(f[1])
	if err != nil {
		return err
	}
	allocs, _, err := r.bed.Nodes[0].API.JobAllocations(r.ctx, f[0], api.QueryOptions{})
	if err != nil {
		return err
	}
	got := 0
	for _, a := range allocs {
		if a.ClientStatus == f[2] && a.DesiredStatus == "run" {
			got++
		}
	}
	if got != want {
		return fmt.Errorf("found %d such allocations", got)
	}
	return nil
}

// resetCluster removes all jobs and images, and makes every node eligible for scheduling.
func (r *shellRunner) resetCluster() error {
	c := r.bed.Nodes[0].API
	_, err := waitfor.Poll(r.ctx, waitTimeout, 50*time.Millisecond, func(ctx context.Context) error {
		jobs, _, err := c.Jobs(ctx, api.QueryOptions{Namespace: api.AllNamespaces})
		if err != nil {
			return err
		}
		for _, j := range jobs {
			if _, err := c.StopJob(ctx, j.ID, true, api.WriteOptions{Namespace: j.Namespace}); err != nil {
				return err
			}
		}
		nodes, _, err := c.Nodes(ctx, api.QueryOptions{})
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if n.SchedulingEligibility == "eligible" {
				continue
			}
			if _, err := c.SetEligibility(ctx, n.ID, "eligible", api.WriteOptions{}); err != nil {
				return err
			}
		}
		if err := removeImages(ctx, c); err != nil {
			return err
		}
		if _, err := c.CollectGarbage(ctx); err != nil {
			return err
		}
		if len(jobs) > 0 {
			return fmt.Errorf("%d jobs remain", len(jobs))
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("clean up after the story: %w", err)
	}
	return nil
}

// removeImages removes all imported images.
func removeImages(ctx context.Context, c *api.Client) error {
	images, _, err := c.Images(ctx, api.QueryOptions{})
	if err != nil {
		return err
	}
	for _, img := range images {
		if _, err := c.RemoveImage(ctx, img.Digest, true, api.WriteOptions{}); err != nil {
			return err
		}
	}
	return nil
}
