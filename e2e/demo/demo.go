package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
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
		d.killNode, d.showIngress, d.rebootNode, d.undoMigration, d.scaleUnderLoad} {
		if err := step(ctx); err != nil {
			quote(testbed.LogTails(d.dir, 25))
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
	fmt.Println("             kill an agent, power off the node of a database, reboot it, and undo a migration.")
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
	start := time.Now()
	bed, err := testbed.New(opts)
	if err != nil {
		return err
	}
	d.bed = bed
	if _, err := bed.WaitReady(ctx, time.Minute); err != nil {
		return fmt.Errorf("create the cluster: %w", err)
	}
	took := time.Since(start)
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
	_, err := testbed.WriteImage(d.opts.hello, d.dir, "hello")
	return config, err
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
	got, err := d.waitResponding(ctx, 20*time.Second)
	if err != nil {
		return err
	}
	d.printStep("Every allocation responds over HTTP:")
	var lines []string
	for _, a := range got {
		lines = append(lines, fmt.Sprintf("allocation %s on %s\n", a.ID[:8], a.NodeName))
	}
	sort.Strings(lines)
	quote(strings.Join(lines, ""))
	return d.showDNS(ctx)
}

// waitResponding waits until every allocation responds, none of them from the failed node, and returns them.
func (d *demo) waitResponding(ctx context.Context, timeout time.Duration) (allocs []api.AllocListItem, err error) {
	via := d.bed.Except(d.failedNode)[0]
	_, err = waitfor.Poll(ctx, timeout, 50*time.Millisecond, func(ctx context.Context) (err error) {
		if allocs, _, err = via.API.JobAllocations(ctx, "hello", api.QueryOptions{}); err != nil {
			return err
		}
		return testbed.CheckResponding(ctx, allocs, allocations, d.failedNode)
	})
	return testbed.Live(allocs), err
}
