package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// tenantProgram is hello under another name, so that it is not mistaken for a task of the watched job.
const tenantProgram = "tenant"

// tenants returns two namespaces that share a named volume and an ingress host. Each also has a private volume.
func tenants() []string { return []string{"blog", "shop"} }

const tenantService = `service {
  name = "site"
  port = "http"
  ingress {
    hosts = ["www.example.com"]
    path  = "/%s"
  }
}`

func (r *rig) tenantNode() *testbed.Node { return r.bed.Nodes[r.drill.servers] }

// writeTenantImage writes the image of tenantProgram and returns its path.
func (r *rig) writeTenantImage() (string, error) {
	program := filepath.Join(r.dir, tenantProgram)
	if err := os.Symlink(r.hello, program); err != nil {
		return "", err
	}
	return testbed.WriteImage(program, r.dir, tenantProgram)
}

// prepareTenants starts the tenants' jobs on released agents, and writes a file to each of their volumes.
func prepareTenants(ctx context.Context, r *rig) error {
	tar, err := r.writeTenantImage()
	if err != nil {
		return err
	}
	for _, namespace := range tenants() {
		job := testbed.Job{
			ID: "site", Count: 1, Node: r.tenantNode().Name, Image: tar, Network: testbed.HTTPPort,
			Job:    fmt.Sprintf("namespace = %q", namespace),
			Group:  fmt.Sprintf(tenantService, namespace),
			Config: fmt.Sprintf(`volumes = ["shared:/shared", "%s-data:/own"]`, namespace),
		}
		if err := r.register(ctx, job); err != nil {
			return err
		}
		p, err := r.tenantProcess(ctx, namespace, "")
		if err != nil {
			return err
		}
		for _, dir := range []string{"shared", "own"} {
			if err := os.WriteFile(inContainer(p, dir, namespace), nil, 0o644); err != nil {
				return err
			}
		}
	}
	return r.waitTenantRoutes(ctx)
}

// checkUpgradedTenants replaces the tenants' allocations and checks that the new ones have the same files and routes.
func checkUpgradedTenants(ctx context.Context, r *rig) error {
	if err := r.waitTenantRoutes(ctx); err != nil {
		return err
	}
	for _, namespace := range tenants() {
		p, err := r.tenantProcess(ctx, namespace, "")
		if err != nil {
			return err
		}
		old := p.AllocID()
		if _, err := r.bed.Nodes[0].API.StopAllocation(ctx, old, api.WriteOptions{}); err != nil {
			return err
		}
		if p, err = r.tenantProcess(ctx, namespace, old); err != nil {
			return err
		}
		for _, file := range []string{"own/" + namespace, "shared/blog", "shared/shop"} {
			if _, err := os.Stat(inContainer(p, file)); err != nil {
				return fmt.Errorf("namespace %s has lost a file: %w", namespace, err)
			}
		}
	}
	return r.waitTenantRoutes(ctx)
}

func inContainer(p testbed.Process, path ...string) string {
	return filepath.Join(append([]string{fmt.Sprintf("/proc/%d/root", p.PID)}, path...)...)
}

// tenantProcess waits for the task of a namespace in an allocation other than exceptAlloc.
func (r *rig) tenantProcess(ctx context.Context, namespace, exceptAlloc string) (found testbed.Process, err error) {
	_, err = waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, func(context.Context) error {
		all := testbed.Named(r.tenantNode().Processes(), tenantProgram)
		i := slices.IndexFunc(all, func(p testbed.Process) bool {
			alloc := p.AllocID() // empty once the process exits
			return alloc != "" && alloc != exceptAlloc && p.Getenv("NOMAD_NAMESPACE") == namespace
		})
		if i < 0 {
			return fmt.Errorf("namespace %s has no new task", namespace)
		}
		found = all[i]
		return nil
	})
	return found, err
}

// waitTenantRoutes waits until every node routes the path of each tenant.
func (r *rig) waitTenantRoutes(ctx context.Context) error {
	_, err := waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		var errs []error
		for _, n := range r.bed.Nodes {
			for _, namespace := range tenants() {
				errs = append(errs, checkRoute(ctx, n, "/"+namespace))
			}
		}
		return errors.Join(errs...)
	})
	return err
}

func checkRoute(ctx context.Context, n *testbed.Node, path string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := testbed.GetVia(ctx, &http.Transport{DisableKeepAlives: true}, n.IP.String()+path, "www.example.com")
	return err
}
