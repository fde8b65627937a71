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
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// tenantProgram is hello under another name, so that it is not mistaken for a task of the watched job.
const tenantProgram = "tenant"

// tenants returns two namespaces that share a named volume and an ingress host. Each also has a private volume.
func tenants() []string { return []string{"blog", "shop"} }

const tenantJob = `job "site" {
  namespace = %[1]q
  constraint {
    attribute = "${node.unique.name}"
    value     = %[2]q
  }
  group "g" {
    network {
      port "http" {}
    }
    service {
      name = "site"
      port = "http"
      ingress {
        hosts = ["www.example.com"]
        path  = "/%[1]s"
      }
    }
    task "t" {
      driver = "docker"
      config {
        image   = "file://%[3]s"
        volumes = ["shared:/shared", "%[1]s-data:/own"]
      }
      resources {
        cpu    = 10
        memory = 32
      }
    }
  }
}`

func (r *rig) tenantNode() *testbed.Node { return r.bed.Nodes[r.drill.servers] }

// writeTenantImage writes the image of tenantProgram and returns its path.
func (r *rig) writeTenantImage() (string, error) {
	program := filepath.Join(r.dir, tenantProgram)
	if err := os.Symlink(r.hello, program); err != nil {
		return "", err
	}
	img, err := image.Build(program, image.Config{})
	if err != nil {
		return "", err
	}

	tar := filepath.Join(r.dir, "tenant.tar")
	return tar, image.WriteTar(img, tar, "example.test/tenant:1")
}

// prepareTenants starts the tenants' jobs on released agents, and writes a file to each of their volumes.
func prepareTenants(ctx context.Context, r *rig) error {
	tar, err := r.writeTenantImage()
	if err != nil {
		return err
	}
	for _, namespace := range tenants() {
		if err := r.register(ctx, fmt.Sprintf(tenantJob, namespace, r.tenantNode().Name, tar)); err != nil {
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
		old := allocOf(p.PID)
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
			return envOf(p.PID, "NOMAD_NAMESPACE") == namespace && allocOf(p.PID) != exceptAlloc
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
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.IP.String()+path, nil)
	if err != nil {
		return err
	}
	req.Host, req.Close = "www.example.com", true
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	if res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s responds to %s with %s", n.Name, path, res.Status)
	}
	return errors.Join(err, res.Body.Close())
}
