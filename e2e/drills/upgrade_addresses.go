package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// portlessJob has replicas without a port block, which release 2406dcca starts with one IP address.
const portlessJob = `job "portless-%[1]s" {
  constraint {
    attribute = "${node.unique.name}"
    value     = %[1]q
  }
  group "g" {
    count = %[2]d
    task "t" {
      driver = "docker"
      config {
        image = "file://%[3]s"
      }
      resources {
        cpu    = 10
        memory = 32
      }
    }
  }
}`

const portlessCount = 3

// prepareSharedAddresses runs portlessJob on both workers, of which one is upgraded before the servers and one after.
func prepareSharedAddresses(ctx context.Context, r *rig) error {
	tar, err := r.writeTenantImage()
	if err != nil {
		return err
	}

	for _, n := range r.bed.Nodes[r.drill.servers:] {
		if err := r.register(ctx, fmt.Sprintf(portlessJob, n.Name, portlessCount, tar)); err != nil {
			return err
		}
		if out, err := r.bed.Nodes[0].Drover(ctx, "job", "wait", "--for", "running", "portless-"+n.Name); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		if haveOwnAddresses(ctx, n) == nil {
			return fmt.Errorf("the release gave each replica on %s its own address, so nothing needs repair", n.Name)
		}
	}
	return nil
}

// checkOwnAddresses checks that the upgrade has repaired the allocations of portlessJob.
func checkOwnAddresses(ctx context.Context, r *rig) error {
	_, err := waitfor.Poll(ctx, time.Minute, 500*time.Millisecond, func(ctx context.Context) error {
		var errs []error
		for _, n := range r.bed.Nodes[r.drill.servers:] {
			errs = append(errs, haveOwnAddresses(ctx, n))
		}
		return errors.Join(errs...)
	})
	return err
}

// haveOwnAddresses returns nil if each replica on a node responds at the address that the API shows, and has that
// address in its hosts file.
func haveOwnAddresses(ctx context.Context, n *testbed.Node) error {
	tasks := testbed.Named(n.Processes(), tenantProgram)
	if len(tasks) != portlessCount {
		return fmt.Errorf("%d of %d replicas are running on %s", len(tasks), portlessCount, n.Name)
	}

	for _, p := range tasks {
		a, _, err := n.API.Allocation(ctx, allocOf(p.PID), api.QueryOptions{})
		if err != nil {
			return err
		}

		hosts, err := os.ReadFile(inContainer(p, "etc", "hosts"))
		if err != nil || !slices.Contains(strings.Fields(string(hosts)), a.Address) {
			return errors.Join(err, fmt.Errorf("%s has the address %s and the hosts file %q", a.Name, a.Address, hosts))
		}

		response, err := requestFrom(n, a.Address+":8080")
		if err != nil || !strings.Contains(response, a.ID) {
			return errors.Join(err, fmt.Errorf("the response from the address of %s is %q", a.Name, response))
		}
	}
	return nil
}

// requestFrom sends an HTTP request from a node and returns the whole response.
func requestFrom(n *testbed.Node, addr string) (response string, err error) {
	err = testbed.InNetNS(n.NetNS(), func() error {
		c, err := net.DialTimeout("tcp4", addr, requestTimeout)
		if err != nil {
			return err
		}

		deadlineErr := c.SetDeadline(time.Now().Add(requestTimeout))
		_, writeErr := io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
		text, readErr := io.ReadAll(c)
		response = string(text)
		return errors.Join(deadlineErr, writeErr, readErr, c.Close())
	})
	return response, err
}
