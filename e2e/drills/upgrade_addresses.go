package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// portlessCount is the number of replicas without a port block, which release 2406dcca starts with one IP address.
const portlessCount = 3

// prepareSharedAddresses runs replicas on both workers, of which one is upgraded before the servers and one after.
func prepareSharedAddresses(ctx context.Context, r *rig) error {
	tar, err := r.writeTenantImage()
	if err != nil {
		return err
	}

	for _, n := range r.bed.Nodes[r.drill.servers:] {
		job := testbed.Job{ID: "portless-" + n.Name, Count: portlessCount, Node: n.Name, Image: tar}
		if err := r.register(ctx, job); err != nil {
			return err
		}
		if err := r.bed.Nodes[0].Do(ctx, "job", "wait", "--for", "running", job.ID); err != nil {
			return err
		}
		if haveOwnAddresses(ctx, n) == nil {
			return fmt.Errorf("the release gave each replica on %s its own address, so nothing needs repair", n.Name)
		}
	}
	return nil
}

// checkOwnAddresses checks that the upgrade has repaired the replicas.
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
		a, _, err := n.API.Allocation(ctx, p.AllocID(), api.QueryOptions{})
		if err != nil {
			return err
		}

		hosts, err := os.ReadFile(inContainer(p, "etc", "hosts"))
		if err != nil || !slices.Contains(strings.Fields(string(hosts)), a.Address) {
			return errors.Join(err, fmt.Errorf("%s has the address %s and the hosts file %q", a.Name, a.Address, hosts))
		}

		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		response, err := testbed.GetFrom(ctx, n.NetNS(), a.Address+":8080")
		cancel()
		if err != nil || response.Alloc != a.ID {
			return errors.Join(err, fmt.Errorf("the response from the address of %s is %q", a.Name, response))
		}
	}
	return nil
}
