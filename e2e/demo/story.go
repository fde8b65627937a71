package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const allocations = 6

// story is the demo under way.
type story struct {
	o     options
	dir   string
	bed   *testbed.Testbed
	began time.Time
	names bool // nodes are namespaces
	file  string
	dead  *testbed.Node // whose plug was pulled
}

// tell runs the demo.
func tell(ctx context.Context, o options, namespaces error) (err error) {
	s := &story{o: o, began: time.Now(), names: namespaces == nil}
	if s.dir, err = os.MkdirTemp("", "drover-demo-"); err != nil {
		return err
	}
	s.introduce(namespaces)
	defer func() {
		if s.o.keep && err == nil {
			err = s.keep()
			return
		}
		err = errors.Join(err, s.clean())
	}()
	for _, step := range []func(context.Context) error{s.form, s.runJob, s.breakVersion, s.killAgent,
		s.killNode, s.openPage, s.rebootNode} {
		if err := step(ctx); err != nil {
			s.showLogs()
			return err
		}
	}
	s.say("The cluster healed itself. Start one of your own with: bin/drover agent --dev, or bin/drover up")
	return nil
}

func (s *story) say(format string, args ...any) {
	fmt.Printf("\n%6.1fs  %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}

// quote prints what a command answered.
func quote(text string) {
	for line := range strings.Lines(strings.TrimRight(text, "\n") + "\n") {
		fmt.Print("         | ", line)
	}
}

func (s *story) introduce(namespaces error) {
	fmt.Println("Drover demo: run a job on a cluster of three nodes, update it to a version that crashes,")
	fmt.Println("             kill an agent, then a whole node, and reboot it.")
	switch {
	case s.names && testbed.OuterUID() == 0:
		fmt.Println("Nodes:       three, each in its own network, mount and process namespaces.")
	case s.names:
		fmt.Println("Nodes:       three, each in its own namespaces, inside a user namespace (you are not root).")
	default:
		fmt.Printf("Nodes:       three agents on the loopback interface, because %v.\n", namespaces)
		fmt.Println("             Their links cannot be cut, so `drover node lost` will declare the dead one.")
	}
	switch {
	case s.o.driver == testbed.DriverExec:
		fmt.Println("Allocations: plain processes (exec driver).")
	case hostContainerd() != "":
		fmt.Printf("Allocations: containers, run by this host's containerd at %s.\n", hostContainerd())
	default:
		fmt.Println("Allocations: containers, run by the containerd built into drover.")
	}
}

// hostContainerd is the socket of the host's daemon, "" when none answers.
func hostContainerd() string {
	const socket = "/run/containerd/containerd.sock"
	if info, err := os.Stat(socket); err == nil && info.Mode()&os.ModeSocket != 0 && os.Getenv("EMBEDDED") != "1" &&
		listens(socket) {
		return socket
	}
	return ""
}

// form starts the cluster.
func (s *story) form(ctx context.Context) error {
	s.say("Starting a cluster: `drover up` on the first node, `drover join` with its invitation on the two others.")
	opts := testbed.Options{Dir: s.dir, Drover: s.o.drover, Servers: 3, Driver: s.o.driver, Loopback: !s.names,
		Invited: true}
	if s.o.driver == testbed.DriverContainerd {
		opts.HostContainerd = hostContainerd()
	}
	h, err := testbed.New(opts)
	if err != nil {
		return err
	}
	s.bed = h
	took, err := h.WaitReady(ctx, time.Minute)
	if err != nil {
		return fmt.Errorf("form a cluster: %w", err)
	}
	s.say("The cluster formed in %.1f s: it has a leader, and three nodes are ready.", took.Seconds())
	return s.show(ctx, h.Nodes[0], "server", "members")
}

// show runs a command of the command line and prints what it answers.
func (s *story) show(ctx context.Context, n *testbed.Node, args ...string) error {
	fmt.Printf("         $ drover %s\n", strings.Join(args, " "))
	out, err := n.Drover(ctx, args...)
	quote(out)
	if err != nil {
		return fmt.Errorf("drover %s: %w", strings.Join(args, " "), err)
	}
	return nil
}

// driverConfig is the part of a task that runs hello.
func (s *story) driverConfig() (string, error) {
	const text = "driver = %q\n\n      config {\n        %s = %q\n      }"
	if s.o.driver != testbed.DriverContainerd {
		return fmt.Sprintf(text, "exec", "command", s.o.hello), nil
	}
	tar := filepath.Join(s.dir, "hello.tar")
	config := fmt.Sprintf(text, "docker", "image", "file://"+tar)
	if _, err := os.Stat(tar); err == nil {
		return config, nil
	}
	img, err := image.Build(s.o.hello, image.Config{})
	if err != nil {
		return "", err
	}
	return config, image.WriteTar(img, tar, "example.test/hello:1")
}

// jobFile is the demo's job.
func (s *story) jobFile() (string, error) {
	driver, err := s.driverConfig()
	if err != nil {
		return "", err
	}
	path := filepath.Join(s.dir, "hello.nomad.hcl")
	return path, os.WriteFile(path, []byte(fmt.Sprintf(`variable "crash" {
  default = "" # never
}

job "hello" {
  group "web" {
    count = %d

    update {
      max_parallel      = 1
      min_healthy_time  = "3s"
      healthy_deadline  = "20s"
      progress_deadline = "0s" # the first allocation that fails ends a roll-out
      auto_revert       = true
    }

    restart {
      attempts = 0
      mode     = "fail"
    }

    network {
      port "http" {}
    }

    service {
      name = "hello"
      port = "http"

      ingress {
        hosts = [%q]
      }
    }

    task "hello" {
      %s

      env {
        HELLO_NODE    = "${node.unique.name}"
        HELLO_VERSION = var.crash == "" ? "good" : "broken"
        HELLO_CRASH   = var.crash
      }

      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
`, allocations, pageHost, driver)), 0o644)
}

func (s *story) runJob(ctx context.Context) error {
	var err error
	if s.file, err = s.jobFile(); err != nil {
		return err
	}
	s.say("Running a job: %d allocations of examples/hello, a small web server.", allocations)
	if err := s.show(ctx, s.bed.Nodes[1], "job", "run", s.file); err != nil {
		return err
	}
	got, err := s.answers(ctx)
	if err != nil {
		return err
	}
	s.say("Every allocation answers over HTTP:")
	var lines []string
	for id, r := range got {
		lines = append(lines, fmt.Sprintf("allocation %s on %s\n", id[:8], r.Node))
	}
	sort.Strings(lines)
	quote(strings.Join(lines, ""))
	return s.findByName(ctx)
}

// reply is what an allocation of hello says of itself.
type reply struct {
	Alloc, Node, Version string
	PID                  int
}

// ask asks an allocation over HTTP: at its own address, or through a node, for a host.
func ask(ctx context.Context, addr, host string) (reply, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/", nil)
	if err != nil {
		return reply{}, err
	}
	req.Host = host
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return reply{}, err
	}
	defer func() { _ = res.Body.Close() }() // read to its end
	var r reply
	return r, json.NewDecoder(io.LimitReader(res.Body, 1<<16)).Decode(&r)
}

// askAll asks every running allocation.
func (s *story) askAll(ctx context.Context, c *api.Client) (map[string]reply, error) {
	allocs, _, err := c.JobAllocations(ctx, "hello", api.QueryOptions{})
	if err != nil {
		return nil, err
	}
	out := map[string]reply{}
	for _, x := range allocs {
		if x.ClientStatus != "running" || x.DesiredStatus != "run" || len(x.Ports) == 0 {
			continue
		}
		r, err := ask(ctx, fmt.Sprintf("%s:%d", x.Ports[0].HostIP, x.Ports[0].HostPort), "")
		if err != nil {
			return out, fmt.Errorf("ask %s on %s: %w", x.Name, x.NodeName, err)
		}
		if r.Alloc != x.ID {
			return out, fmt.Errorf("%s on %s says it is allocation %s, want %s", x.Name, x.NodeName, r.Alloc, x.ID)
		}
		out[x.ID] = r
	}
	return out, nil
}

// answers waits until every allocation answers.
func (s *story) answers(ctx context.Context) (got map[string]reply, err error) {
	_, err = waitfor.True(ctx, 20*time.Second, 50*time.Millisecond, func(ctx context.Context) (err error) {
		got, err = s.askAll(ctx, s.bed.Up()[0].API)
		if err == nil && len(got) != allocations {
			err = fmt.Errorf("%d of %d allocations answer", len(got), allocations)
		}
		return err
	})
	return got, err
}
