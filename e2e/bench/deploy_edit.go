package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
)

const (
	// dockerdScript starts a Docker engine on a machine. The path is relative to the repository.
	dockerdScript = "e2e/apps/testdata/dockerd.sh"
	// editDockerfile has the line that changes. The application's files include it, so each build has a new layer.
	editDockerfile = "FROM base:1\nCOPY . /app\nENV HELLO_VERSION=%s\n"
	editCompose    = "services:\n  web:\n    build: .\n    ports: [\"8080:8080\"]\n"
)

// editBench measures the way from a changed line to the first response of the new version. Drover and Compose build
// with the same engine, which has the base image and contacts no registry.
type editBench struct {
	*deployBench
	env  []string
	sent atomic.Int64 // bytes from the CLI to the agent
}

// editor is one way to deploy the application.
type editor struct {
	name, addr string
	command    []string
}

func (d *deployBench) measureEdit(ctx context.Context, peers string) error {
	script := dockerdScript
	if err := testbed.AbsPaths(&script, &peers); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(d.dir, "")
	if err != nil {
		return err
	}

	o := testbed.Options{Dir: dir, Drover: d.drover, Servers: 1, Driver: testbed.DriverContainerd}
	return testbed.With(ctx, o, stallTimeout, func(bed *testbed.Testbed) (err error) {
		m, err := bed.Wire.BootPeer("docker", d.dir)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, m.Close()) }()

		e, node := &editBench{deployBench: d}, bed.Nodes[0]
		if err := e.startEngine(ctx, m, script, peers); err != nil {
			return m.WithLog(err)
		}
		relay, err := e.countTraffic(node.HostPort())
		if err != nil {
			return err
		}
		defer relay.Close()
		e.env = slices.Concat(e.env, node.Env(), []string{"DROVER_ADDR=https://" + relay.Addr().String()})

		deploy := []string{d.drover, "deploy", ".", "--port", "8080", "--host", pageHost, "--tls", "off"}
		up := []string{filepath.Join(peers, "docker-compose"), "up", "--build", "--detach"}
		return e.compare(ctx, editor{"drover", node.IP.String(), deploy},
			editor{"compose", m.IP.String() + ":8080", up})
	})
}

// startEngine starts Docker, and loads the base image into it.
func (e *editBench) startEngine(ctx context.Context, m *testbed.Peer, script, peers string) error {
	e.env = []string{"PATH=" + peers + ":" + os.Getenv("PATH"), "HOME=" + m.Dir, "DROVER_BUILDER=docker",
		"DOCKER_HOST=unix://" + m.Dir + "/docker.sock", "DOCKER_BUILDKIT=0"}
	if _, err := m.Start("agent.log", e.env, "bash", script, m.Dir, m.Cgroup); err != nil {
		return err
	}

	padding, archive := make([]byte, largeImageMB*1e6), filepath.Join(m.Dir, "base.tar")
	_, _ = rand.Read(padding) // never fails
	base, err := image.Build(e.hello, image.Config{Files: map[string]string{"/padding": string(padding)}})
	if err != nil {
		return err
	}
	if err := image.WriteTar(base, archive, "base:1"); err != nil {
		return err
	}

	docker := filepath.Join(peers, "docker")
	if err := poll(ctx, func(ctx context.Context) error { return e.command(ctx, m.Dir, docker, "info") }); err != nil {
		return err
	}
	return e.command(ctx, m.Dir, docker, "load", "--input", archive)
}

// countTraffic relays connections to the agent until the listener is closed.
func (e *editBench) countTraffic(agent string) (net.Listener, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}

	relay := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", agent)
		if err != nil {
			return // the CLI reports it
		}
		defer server.Close()
		go io.Copy(client, server) // ends with the connection
		_, _ = io.Copy(countingWriter{server, &e.sent}, client)
	}
	go func() { // ends when l is closed
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go relay(client) // ends with the CLI
		}
	}()
	return l, nil
}

type countingWriter struct {
	w     io.Writer
	total *atomic.Int64
}

func (c countingWriter) Write(p []byte) (int, error) {
	c.total.Add(int64(len(p)))
	return c.w.Write(p)
}

func (e *editBench) compare(ctx context.Context, drover, compose editor) error {
	first := e.newResult(fmt.Sprintf("bytes sent for the first build on a %d MB base", largeImageMB), "MB")
	sent := e.newTarget("bytes sent for a changed line", "MB", atMost, 1)
	own := e.newResult("from a changed line to its response, Drover", "s")
	peer := e.newResult("from a changed line to its response, Compose", "s")

	for run := range e.runs + 1 {
		logf("changed line: deployment %d of %d", run+1, e.runs+1)
		e.sent.Store(0)
		took, err := e.edit(ctx, drover, run)
		if err != nil {
			return err
		}
		tookPeer, err := e.edit(ctx, compose, run)
		if err != nil {
			return err
		}

		if run == 0 {
			first.add(float64(e.sent.Load()) / 1e6)
			continue
		}
		sent.add(float64(e.sent.Load()) / 1e6)
		own.add(took.Seconds())
		peer.add(tookPeer.Seconds())
	}

	e.newRatio("from a changed line to its response, Drover ÷ Compose", own, peer, atMost, 1.5)
	return nil
}

// edit changes the application and deploys it. It returns the time until the new version responds.
func (e *editBench) edit(ctx context.Context, with editor, run int) (time.Duration, error) {
	dir, version := filepath.Join(e.dir, with.name), fmt.Sprint(with.name, run)
	err := errors.Join(os.MkdirAll(dir, 0o755),
		os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(editCompose), 0o644),
		os.WriteFile(filepath.Join(dir, "Dockerfile"), fmt.Appendf(nil, editDockerfile, version), 0o644))
	if err != nil {
		return 0, err
	}

	deploying, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	deploying.Go(func() error { return e.command(ctx, dir, with.command...) })

	err = awaitVersion(ctx, with.addr, version)
	took := time.Since(start)
	if e.verbose {
		logf("%6.2f s  %s responds", took.Seconds(), version)
	}
	return took, errors.Join(deploying.Wait(), err)
}

func (e *editBench) command(ctx context.Context, dir string, args ...string) error {
	out := &timedLines{start: time.Now()}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = dir, e.env
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, &out.text)
	}

	if e.verbose && args[1] != "info" {
		logf("%s", &out.text)
	}
	return nil
}

// timedLines records each line of output with the time at which it appeared.
type timedLines struct {
	start time.Time
	text  strings.Builder
}

func (t *timedLines) Write(p []byte) (int, error) {
	for line := range strings.Lines(string(p)) {
		fmt.Fprintf(&t.text, "%6.2f s  %s\n", time.Since(t.start).Seconds(), strings.TrimSuffix(line, "\n"))
	}
	return len(p), nil
}
