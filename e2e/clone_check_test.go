package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// A leader without a pod network cannot tell a moved worker from a clone.
func TestCloneCheckWaitsForThePodNetwork(t *testing.T) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{
		Servers: 1, Clients: 1, Driver: testbed.DriverContainerd,
		Sites: []testbed.SiteOptions{
			{Name: "cloud", Kind: testbed.Cloud, Machines: []string{"m1"}},
			{Name: "house", Kind: testbed.Home, Machines: []string{"m2"}},
		},
	})
	server, worker := bed.Nodes[0], bed.Nodes[1]
	wantHealth := func(text string) {
		t.Helper()
		eventually(t, time.Minute, "health prints "+text, func(ctx context.Context) error {
			out, _ := server.Drover(ctx, "health")
			if !strings.Contains(out, text) || strings.Contains(out, "site is unreachable") {
				return fmt.Errorf("it prints %s", out)
			}
			return nil
		})
	}
	command(t, server, 0, "job", "run", helloJob{
		ID: "web", Count: 1, Image: helloImage(t), Node: worker.Name, Network: testbed.PodNetwork,
	}.file(t))

	must(t, errors.Join(server.PowerOff(), server.Boot()))
	_, err := server.Run(t.Context(), "ip", "route", "add", "blackhole", "10.100.0.0/16")
	must(t, errors.Join(err, server.StartAgent()))
	wantHealth("overlaps another network")

	must(t, errors.Join(worker.PowerOff(), worker.Move(), worker.PowerOn()))
	eventually(t, time.Minute, "the worker is no longer ready", func(ctx context.Context) error {
		n, err := server.API.FindNode(ctx, worker.Name, api.QueryOptions{})
		if n.Status == state.NodeStatusReady {
			return errors.New("it is ready")
		}
		return err
	})
	wantHealth("CloneCheckPending")
}
