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
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const allocations = 6

// demo holds the state of a running demo.
type demo struct {
	opts       options
	dir        string
	bed        *testbed.Testbed
	start      time.Time
	namespaced bool // whether the nodes have their own namespaces
	file       string
	failedNode *testbed.Node // the node that was powered off
	db         *database     // nil if the nodes cannot run one
}

// run runs the demo. namespaces is the error from creating namespaces, if any.
func run(ctx context.Context, o options, namespaces error) (err error) {
	d := &demo{opts: o, start: time.Now(), namespaced: namespaces == nil}
	if d.dir, err = os.MkdirTemp("", "drover-demo-"); err != nil {
		return err
	}
	d.printIntro(namespaces)
	defer func() {
		if d.opts.keep && err == nil {
			err = d.leaveRunning()
			return
		}
		err = errors.Join(err, d.cleanUp())
	}()
	for _, step := range []func(context.Context) error{d.createCluster, d.runJob, d.deployBrokenVersion, d.killAgent,
		d.killNode, d.showIngress, d.rebootNode, d.scaleUnderLoad} {
		if err := step(ctx); err != nil {
			d.printLogs()
			return err
		}
	}
	d.printStep("The cluster recovered from every failure. Start your own with: bin/drover agent --dev, or " +
		"bin/drover up")
	return nil
}

func (d *demo) printStep(format string, args ...any) {
	fmt.Printf("\n%6.1fs  %s\n", time.Since(d.start).Seconds(), fmt.Sprintf(format, args...))
}

// quote prints a command's output, indented.
func quote(text string) {
	for line := range strings.Lines(strings.TrimRight(text, "\n") + "\n") {
		fmt.Print("         | ", line)
	}
}

func (d *demo) printIntro(namespaces error) {
	fmt.Println("Drover demo: run a job on a three-node cluster, deploy a version that crashes,")
	fmt.Println("             kill an agent, power off the node of a database, and reboot it.")
	if d.hasIngress() {
		fmt.Println("             Then watch a service grow under load.")
	}
	switch {
	case d.namespaced && testbed.OuterUID() == 0:
		fmt.Println("Nodes:       three, each in its own network, mount and process namespaces.")
	case d.namespaced:
		fmt.Println("Nodes:       three, each in its own namespaces, inside a user namespace (you are not root).")
	default:
		fmt.Printf("Nodes:       three agents on the loopback interface, because %v.\n", namespaces)
		fmt.Println("             Their links cannot be cut, so `drover node lost` will mark the failed node as lost.")
	}
	switch {
	case d.opts.driver == testbed.DriverExec:
		fmt.Println("Allocations: native processes (exec driver).")
	case hostContainerd() != "":
		fmt.Printf("Allocations: containers, run by this host's containerd at %s.\n", hostContainerd())
	default:
		fmt.Println("Allocations: containers, run by the containerd built into drover.")
	}
}

// hostContainerd returns the socket of the host's containerd, or "" if none is listening or EMBEDDED=1 is set.
func hostContainerd() string {
	const socket = "/run/containerd/containerd.sock"
	if info, err := os.Stat(socket); err == nil && info.Mode()&os.ModeSocket != 0 && os.Getenv("EMBEDDED") != "1" &&
		isListening(socket) {
		return socket
	}
	return ""
}

// createCluster starts the cluster.
func (d *demo) createCluster(ctx context.Context) error {
	d.printStep("Creating a cluster: `drover up` on the first node, then `drover join` on the other two.")
	opts := testbed.Options{Dir: d.dir, Drover: d.opts.drover, Servers: 3, Driver: d.opts.driver,
		Loopback:       !d.namespaced,
		AllowAnonymous: true, Config: postgres.AgentConfig(poolMB)}
	if d.opts.driver == testbed.DriverContainerd {
		opts.HostContainerd = hostContainerd()
	}
	bed, err := testbed.New(opts)
	if err != nil {
		return err
	}
	d.bed = bed
	took, err := bed.WaitReady(ctx, time.Minute)
	if err != nil {
		return fmt.Errorf("create the cluster: %w", err)
	}
	d.printStep("The cluster is up after %.1f s: it has a leader, and all three nodes are ready.", took.Seconds())
	return d.runCommand(ctx, bed.Nodes[0], "server", "members")
}

// runCommand runs a CLI command and prints it with its output.
func (d *demo) runCommand(ctx context.Context, n *testbed.Node, args ...string) error {
	fmt.Printf("         $ drover %s\n", strings.Join(args, " "))
	out, err := n.Drover(ctx, args...)
	quote(out)
	if err != nil {
		return fmt.Errorf("drover %s: %w", strings.Join(args, " "), err)
	}
	return nil
}

// driverConfig returns the driver settings of a task that runs hello.
func (d *demo) driverConfig() (string, error) {
	const text = "driver = %q\n\n      config {\n        %s = %q\n      }"
	if d.opts.driver != testbed.DriverContainerd {
		return fmt.Sprintf(text, "exec", "command", d.opts.hello), nil
	}
	tar := filepath.Join(d.dir, "hello.tar")
	config := fmt.Sprintf(text, "docker", "image", "file://"+tar)
	if _, err := os.Stat(tar); err == nil {
		return config, nil
	}
	img, err := image.Build(d.opts.hello, image.Config{})
	if err != nil {
		return "", err
	}
	return config, image.WriteTar(img, tar, "example.test/hello:1")
}

// jobFile writes the demo's job file and returns its path.
func (d *demo) jobFile() (string, error) {
	driver, err := d.driverConfig()
	if err != nil {
		return "", err
	}
	path := filepath.Join(d.dir, "hello.nomad.hcl")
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
      progress_deadline = "0s" # the first failed allocation fails the deployment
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

func (d *demo) runJob(ctx context.Context) error {
	var err error
	if d.file, err = d.jobFile(); err != nil {
		return err
	}
	d.printStep("Running a job: %d allocations of examples/hello, a small web server.", allocations)
	if err := d.runCommand(ctx, d.bed.Nodes[1], "job", "run", d.file); err != nil {
		return err
	}
	got, err := d.waitResponding(ctx)
	if err != nil {
		return err
	}
	d.printStep("Every allocation responds over HTTP:")
	var lines []string
	for id, r := range got {
		lines = append(lines, fmt.Sprintf("allocation %s on %s\n", id[:8], r.Node))
	}
	sort.Strings(lines)
	quote(strings.Join(lines, ""))
	return d.showDNS(ctx)
}

// reply is the response of examples/hello.
type reply struct {
	Alloc, Node, Version string
	PID                  int
}

// get sends an HTTP request to addr, which is an allocation's address or, with a host name, a node's ingress.
func get(ctx context.Context, addr, host string) (reply, error) {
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
	defer func() { _ = res.Body.Close() }() // nothing to flush
	var r reply
	return r, json.NewDecoder(io.LimitReader(res.Body, 1<<16)).Decode(&r)
}

// getAll sends a request to every running allocation and returns the responses by allocation ID.
func (d *demo) getAll(ctx context.Context, c *api.Client) (map[string]reply, error) {
	allocs, _, err := c.JobAllocations(ctx, "hello", api.QueryOptions{})
	if err != nil {
		return nil, err
	}
	out := map[string]reply{}
	for _, a := range allocs {
		if a.ClientStatus != "running" || a.DesiredStatus != "run" || len(a.Ports) == 0 {
			continue
		}
		r, err := get(ctx, fmt.Sprintf("%s:%d", a.Ports[0].HostIP, a.Ports[0].HostPort), "")
		if err != nil {
			return out, fmt.Errorf("send a request to %s on %s: %w", a.Name, a.NodeName, err)
		}
		if r.Alloc != a.ID {
			return out, fmt.Errorf("%s on %s responds as allocation %s, want %s", a.Name, a.NodeName, r.Alloc, a.ID)
		}
		out[a.ID] = r
	}
	return out, nil
}

// waitResponding waits until every allocation responds.
func (d *demo) waitResponding(ctx context.Context) (got map[string]reply, err error) {
	_, err = waitfor.Poll(ctx, 20*time.Second, 50*time.Millisecond, func(ctx context.Context) (err error) {
		got, err = d.getAll(ctx, d.bed.RunningNodes()[0].API)
		if err == nil && len(got) != allocations {
			err = fmt.Errorf("%d of %d allocations respond", len(got), allocations)
		}
		return err
	})
	return got, err
}
