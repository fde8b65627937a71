package kube

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
	"uuid"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

//go:embed cluster.sh
var script string

// Options describe a cluster.
type Options struct {
	Bin          string   // directory of Kubernetes' programs, etcd, CoreDNS and Traefik
	Archives     []string // paths of the images that the node imports
	SandboxImage string   // name of the image, among those, that holds a pod's namespaces
	Env          []string // additional environment of all components
}

// Cluster is a running cluster. It ends with its machine.
type Cluster struct {
	*testbed.Peer
	Env   []string // the environment for kubectl
	Token string   // of the administrator
}

// Start starts a cluster, and waits until its node is ready.
func Start(ctx context.Context, m *testbed.Peer, o Options) (*Cluster, error) {
	env := []string{"HOME=" + m.Dir, "PATH=" + o.Bin + ":" + os.Getenv("PATH"), "KUBECONFIG=" + m.Dir + "/kubeconfig"}
	c := &Cluster{Peer: m, Token: uuid.New().String(), Env: append(env, o.Env...)}
	for name, text := range map[string]string{"cluster.sh": script, "token": c.Token} {
		if err := os.WriteFile(filepath.Join(m.Dir, name), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}

	command := []string{"bash", filepath.Join(m.Dir, "cluster.sh"), m.Dir, m.Cgroup, m.IP.String(), o.SandboxImage}
	if _, err := m.Start("agent.log", c.Env, append(command, o.Archives...)...); err != nil {
		return nil, err
	}

	_, err := waitfor.Poll(ctx, 4*time.Minute, time.Second, func(ctx context.Context) error {
		if _, err := os.Stat(filepath.Join(m.Dir, "kubelet.log")); err != nil {
			return err
		}
		return c.Kubectl(ctx, "wait", "--for", "condition=Ready", "node/m1")
	})
	if err != nil {
		return nil, m.WithLog(fmt.Errorf("start Kubernetes: %w", err))
	}
	return c, nil
}

// Kubectl runs kubectl on the cluster's machine.
func (c *Cluster) Kubectl(ctx context.Context, args ...string) error {
	_, err := c.Run(ctx, slices.Concat([]string{"env"}, c.Env, []string{"kubectl"}, args)...)
	return err
}
