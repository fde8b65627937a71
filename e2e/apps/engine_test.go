package apps

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/drover-io/drover/e2e/testbed"
)

// engine is a Docker engine on a machine of the testbed.
type engine struct {
	machine *testbed.Peer
	ip      net.IP
	dir     string
	env     []string
	flags   []string
}

// bootPeer boots a machine for another platform, which runs until the test ends.
func (c *cluster) bootPeer(t *testing.T, name string) *testbed.Peer {
	t.Helper()
	m, err := c.Wire.BootPeer(name, c.Dir)
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	return m
}

// startEngine starts an engine on a separate machine.
func startEngine(t *testing.T, c *cluster, flags ...string) *engine {
	t.Helper()
	return startEngineOn(t, c, c.bootPeer(t, "docker"), flags...)
}

// startEngineOn starts an engine that is logged in to the cluster's registry.
func startEngineOn(t *testing.T, c *cluster, m *testbed.Peer, flags ...string) *engine {
	t.Helper()
	e := &engine{machine: m, ip: m.IP, dir: filepath.Join(m.Dir, "engine"), flags: flags}
	e.env = []string{"PATH=" + os.Getenv("PEERS_BIN") + ":" + os.Getenv("PATH"), "HOME=" + e.dir,
		"DOCKER_HOST=unix://" + e.dir + "/docker.sock", "SSL_CERT_FILE=" + c.registry.CAFile(), "DOCKER_BUILDKIT=0"}
	must(t, os.Mkdir(e.dir, 0o755))
	e.start(t)

	_, err := e.shell(t.Context(), e.dir,
		"echo "+c.password+" | docker login -u ci --password-stdin "+c.registry.Addr())
	must(t, err)
	return e
}

// start starts the engine after a boot. Its mounts are separate, so that an agent on the machine does not get them.
func (e *engine) start(t *testing.T) {
	t.Helper()
	command := []string{"unshare", "--mount", "bash", "testdata/dockerd.sh", e.dir, e.machine.Cgroup}
	_, err := e.machine.Start("docker.log", e.env, slices.Concat(command, e.flags)...)
	must(t, err)
	e.waitReady(t)
}

// restart restarts the daemon, which stops all containers and starts those whose restart policy says so.
func (e *engine) restart(t *testing.T) {
	t.Helper()
	_, err := e.machine.Run(t.Context(), "sh", "-ec",
		`pid=$(cat /run/docker.pid); kill "$pid"; tail --pid="$pid" -f /dev/null`)
	must(t, err)
	e.waitReady(t)
}

// waitReady waits for the API, which responds only after the engine has restarted its containers.
func (e *engine) waitReady(t *testing.T) {
	t.Helper()
	err := eventually(t.Context(), func(ctx context.Context) error {
		_, err := e.shell(ctx, e.dir, "docker version")
		return err
	})
	if err != nil {
		log, readErr := os.ReadFile(filepath.Join(e.machine.Dir, "docker.log"))
		t.Fatalf("%v\n%s", errors.Join(err, readErr), log)
	}
}

func (e *engine) shell(ctx context.Context, dir, commands string) (string, error) {
	return run(ctx, dir, e.env, "bash", "-ec", commands)
}
