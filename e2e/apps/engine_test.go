package apps

import (
	"context"
	"net"
	"os"
	"testing"

	"github.com/drover-io/drover/e2e/testbed"
)

// engine is a Docker engine on a machine of the testbed.
type engine struct {
	ip  net.IP
	env []string
}

// bootPeer boots a machine for another platform, which runs until the test ends.
func (c *cluster) bootPeer(t *testing.T, name string) *testbed.Peer {
	t.Helper()
	m, err := c.Wire.BootPeer(name, c.Dir)
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	return m
}

// startEngine starts an engine that is logged in to the cluster's registry.
func startEngine(t *testing.T, c *cluster, flags ...string) *engine {
	t.Helper()
	m := c.bootPeer(t, "docker")
	e := &engine{ip: m.IP, env: []string{"PATH=" + os.Getenv("PEERS_BIN") + ":" + os.Getenv("PATH"), "HOME=" + m.Dir,
		"DOCKER_HOST=unix://" + m.Dir + "/docker.sock", "SSL_CERT_FILE=" + c.registry.CAFile()}}
	_, err := m.Start("agent.log", e.env,
		append([]string{"bash", "testdata/dockerd.sh", m.Dir, m.Cgroup}, flags...)...)
	must(t, err)

	err = eventually(t.Context(), func(ctx context.Context) error {
		_, err := e.shell(ctx, m.Dir,
			"docker version; echo "+c.password+" | docker login -u ci --password-stdin "+c.registry.Addr())
		return err
	})
	if err != nil {
		t.Fatal(m.WithLog(err))
	}
	return e
}

func (e *engine) shell(ctx context.Context, dir, commands string) (string, error) {
	return run(ctx, dir, e.env, "bash", "-ec", commands)
}
