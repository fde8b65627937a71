package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const (
	regionRoundTrip = 80 * time.Millisecond
	regionHost      = "web.test"
)

// A region is a cluster of two machines. Only the worker runs the service.
type region struct {
	name           string
	server, worker *testbed.Node
}

// regionRig holds two paired clusters with the same pod range. The server of eu runs the service's callers.
type regionRig struct {
	*rig
	eu, us region

	serviceAddr      string // in eu
	client, stranger string // the network namespaces of a pod that allow_from lists, and of one that it does not
}

// A regionCase returns how long requests failed, or 0.
type regionCase func(*regionRig, context.Context) (time.Duration, error)

func regionDrills() []drill {
	cases := []regionCase{
		(*regionRig).deployBrokenVersion, (*regionRig).crashTasks, (*regionRig).scaleToZero,
		(*regionRig).stopEverywhere, (*regionRig).rotateCAs, (*regionRig).unpair, (*regionRig).loseRegion,
	}

	g := new(regionRig)
	return []drill{{
		name: "regions", driver: testbed.DriverExec, servers: 1, clients: 1, config: `region = "eu"`,
		lane: 3, runTime: 10 * time.Second, cases: len(cases), limit: 5 * time.Second, fixedLimit: true, minAcked: 500,

		prepare: g.prepare,
		run: func(ctx context.Context, _ *rig, run int) (time.Duration, error) {
			return cases[run](g, ctx)
		},
	}}
}

func (g *regionRig) prepare(ctx context.Context, r *rig) error {
	g.rig, g.eu = r, region{"eu", r.bed.Nodes[0], r.bed.Nodes[1]}
	if err := runSteps(ctx, g.addRegion, g.pair); err != nil {
		return err
	}

	var err error
	if g.client, err = g.startCaller(ctx, "client"); err != nil {
		return err
	}
	if g.stranger, err = g.startCaller(ctx, "stranger"); err != nil {
		return err
	}

	for _, n := range r.bed.Nodes {
		if err := dial(ctx, n, state.DefaultGatewayPort); !errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("connect to the gateway port of %s without exports: %v, want a refusal", n.Name, err)
		}
	}
	return g.deployFirstVersion(ctx)
}

// addRegion creates the cluster us.
func (g *regionRig) addRegion(ctx context.Context) error {
	if err := g.bed.Wire.AddDistance(regionRoundTrip); err != nil {
		return err
	}

	g.bed.Config = `region = "us"`
	nodes, err := g.bed.AddCluster(1, 1)
	if err != nil {
		return err
	}
	g.us = region{"us", nodes[0], nodes[1]}
	if _, err := g.bed.WaitNodesReady(ctx, time.Minute, nodes); err != nil {
		return err
	}

	start := time.Now()
	err = dial(ctx, g.us.server, state.DefaultHTTPPort)
	if took := time.Since(start); err == nil && took < regionRoundTrip {
		return fmt.Errorf("connecting to us took only %s", took)
	}
	return err
}

// pair logs in to both regions and pairs them.
func (g *regionRig) pair(ctx context.Context) error {
	if err := errors.Join(g.login(ctx, g.eu), g.login(ctx, g.us)); err != nil {
		return err
	}
	return g.do(ctx, "region", "pair", "eu", "us")
}

func dial(ctx context.Context, n *testbed.Node, port int) error {
	d := net.Dialer{Timeout: callTimeout}
	c, err := d.DialContext(ctx, "tcp", net.JoinHostPort(n.IP.String(), strconv.Itoa(port)))
	if err != nil {
		return err
	}
	return c.Close()
}

// login saves a context with a management token, under the region's name.
func (g *regionRig) login(ctx context.Context, r region) error {
	out, err := r.server.Drover(ctx, "invite", "--user", "admin", "--policy", "management")
	command := regexp.MustCompile(`login .*dj1-\S*`).FindString(out)
	if err != nil || command == "" {
		return fmt.Errorf("invite a user to %s: %v\n%s", r.name, err, out)
	}
	return g.do(ctx, append(strings.Fields(command), "--name", r.name)...)
}

// expect runs the CLI with the saved contexts, and returns its standard output.
func (g *regionRig) expect(ctx context.Context, exitCode int, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()

	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, g.bed.Drover, args...)
	cmd.Env, cmd.Stderr = []string{"XDG_CONFIG_HOME=" + filepath.Join(g.dir, "user")}, &stderr

	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != exitCode {
		return "", fmt.Errorf("drover %s: %v, want exit code %d\n%s%s", strings.Join(args, " "), err, exitCode, out,
			&stderr)
	}
	return string(out), nil
}

func (g *regionRig) do(ctx context.Context, args ...string) error {
	_, err := g.expect(ctx, 0, args...)
	return err
}

// startCaller runs a pod with a service of the same name, and returns its network namespace.
func (g *regionRig) startCaller(ctx context.Context, name string) (netns string, err error) {
	job := testbed.Job{ID: name, Count: 1, Node: g.eu.server.Name, Command: g.hello, Network: testbed.PodNetwork,
		Group: fmt.Sprintf("service { name = %q }", name)}
	if err := g.register(ctx, job); err != nil {
		return "", err
	}

	_, err = waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		allocs, err := allocations(ctx, g.eu.server, name)
		live := testbed.Live(allocs)
		if len(live) == 0 {
			return errors.Join(fmt.Errorf("%s is not running", name), err)
		}
		netns = g.bed.Pod(live[0]).NetNS
		return nil
	})
	return netns, err
}

const regionJobBlocks = `multiregion {
  region "eu" {}
  region "us" {}
}`

const regionGroupBlocks = `constraint {
  attribute = "${node.unique.name}"
  operator  = "regexp"
  value     = "%s|%s"
}
update {
  canary            = 1
  auto_promote      = true
  auto_revert       = true
  min_healthy_time  = "2s"
  healthy_deadline  = "%s"
  progress_deadline = "%s"
}
restart {
  delay    = "8s"
  attempts = 3
}
service {
  name     = "web"
  port     = "http"
  failover = ["eu", "us"]
  export   = ["eu", "us"]
  check {
    type     = "tcp"
    interval = "1s"
    timeout  = "1s"
  }
  ingress { hosts = [%q] }
}
service {
  name     = "raw"
  port     = "http"
  failover = ["eu", "us"]
  export   = ["eu", "us"]
  check {
    type     = "tcp"
    interval = "1s"
    timeout  = "1s"
  }
  ingress { port = 8000 }
}`

// deploy runs `drover job run` for a version of the service. A broken version crashes at once.
func (g *regionRig) deploy(ctx context.Context, version string, broken bool, flags ...string) error {
	env := map[string]string{"HELLO_ADDR": ":80", "HELLO_VERSION": version}
	deadline, exitCode := time.Minute, 0
	if broken {
		env["HELLO_CRASH"], deadline, exitCode = "invalid", 8*time.Second, 1
	}

	job := testbed.Job{ID: "web", Count: 1, Command: g.hello, Env: env, CPU: 10, MemoryMB: 32, Job: regionJobBlocks,
		Network: testbed.PodNetwork + "\nallow_from = [\"client\", \"ingress\"]",
		Group: fmt.Sprintf(regionGroupBlocks, g.eu.worker.Name, g.us.worker.Name, deadline, deadline+time.Second,
			regionHost)}
	file := filepath.Join(g.dir, "web.nomad.hcl")
	if err := os.WriteFile(file, []byte(job.String()), 0o600); err != nil {
		return err
	}

	_, err := g.expect(ctx, exitCode, append(flags, "job", "run", file)...)
	return err
}

func (g *regionRig) deployFirstVersion(ctx context.Context) error {
	if err := g.deploy(ctx, "1", false); err != nil {
		return err
	}

	addrs, err := testbed.Resolve(ctx, g.client, serviceName, 0)
	if len(addrs) != 1 {
		return errors.Join(fmt.Errorf("%s resolves to %v", serviceName, addrs), err)
	}
	g.serviceAddr = addrs[0] + ":80"
	return errors.Join(g.awaitVersion(ctx, g.eu, "1"), g.awaitVersion(ctx, g.us, "1"))
}

// awaitVersion waits until a region's ingress serves its own copy of a version.
func (g *regionRig) awaitVersion(ctx context.Context, r region, version string) error {
	_, err := waitfor.Poll(ctx, 10*time.Second, 100*time.Millisecond, func(ctx context.Context) error {
		got, err := r.callIngress(ctx)
		if err == nil && (got.Node != r.worker.Name || got.Version != version) {
			err = fmt.Errorf("the ingress of %s responds with %+v, want its own version %s", r.name, got, version)
		}
		return err
	})
	return err
}
