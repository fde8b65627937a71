package apps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
)

const (
	writeInterval = 3 * time.Second
	writeTimeout  = 8 * time.Second

	clientsJob = `job "clients" {
  constraint {
    attribute = "${node.unique.name}"
    value     = %q
  }
  task "clients" {
    driver = "docker"
    config {
      image = "%s/clients:1"
      init  = true
    }
  }
}`
)

// clients runs the scripts of testdata/clients in a container. Unlike `drover exec`, nsenter needs no servers.
type clients struct {
	pid int
	env []string
}

// startClients starts the container on the worker, and keeps other jobs off that node.
func startClients(t *testing.T, c *cluster) *clients {
	t.Helper()
	c.runJob(t, fmt.Sprintf(clientsJob, c.via.Name, c.registry.Addr()))
	must(t, c.via.Do(t.Context(), "node", "eligibility", "--disable", c.via.Name))

	found := testbed.Named(c.via.Processes(), "sleep")
	if len(found) != 1 {
		t.Fatalf("found %d containers for the clients, want 1", len(found))
	}

	nodes := "NODES="
	for _, n := range c.Except(c.via) {
		nodes += " " + n.IP.String()
	}
	return &clients{pid: found[0].PID, env: []string{imagePath, "HOME=/root", "PASSWORD=" + c.password, nodes}}
}

func (c *clients) call(ctx context.Context, app, function string, timeout time.Duration) (string, error) {
	common, commonErr := os.ReadFile("testdata/clients/common.sh")
	script, err := os.ReadFile("testdata/clients/" + app + ".sh")
	if err := errors.Join(err, commonErr); err != nil {
		return "", err
	}

	return run(ctx, "/", c.env, "nsenter", "--target", strconv.Itoa(c.pid), "--mount", "--net", "--pid", "--uts",
		"timeout", "--verbose", "--kill-after=1", fmt.Sprint(timeout.Seconds()),
		"bash", "-c", string(common)+string(script)+function)
}

func (c *clients) setup(ctx context.Context, app string) error {
	_, err := c.call(ctx, app, "setup", time.Minute)
	return err
}

func (c *clients) put(ctx context.Context, app string, n int) error {
	_, err := c.call(ctx, app, fmt.Sprint("put ", n), writeTimeout)
	return err
}

// has returns nil if the application has stored all the numbers.
func (c *clients) has(ctx context.Context, app string, want []int) error {
	out, err := c.call(ctx, app, "list", 20*time.Second)
	if err != nil {
		return err
	}

	lines := strings.Split(out, "\n")
	lost := slices.DeleteFunc(slices.Clone(want), func(n int) bool { return slices.Contains(lines, strconv.Itoa(n)) })
	if len(lost) > 0 {
		return fmt.Errorf("%d of %d acknowledged writes are missing: %v", len(lost), len(want), lost)
	}
	return nil
}

func (c *clients) keepWriting(ctx context.Context, app string, writes *ledger) {
	for n := 1; ; n++ {
		began := time.Now()
		err := c.put(ctx, app, n)
		writes.record(write{n, began, time.Now()}, err)
		if pause.For(ctx, writeInterval) != nil {
			return
		}
	}
}
