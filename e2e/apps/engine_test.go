package apps

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/drover-io/drover/e2e/testbed"
)

// engine is a Docker engine on a machine of the testbed.
type engine struct{ env []string }

// bootPeer boots a machine for another platform, which must keep its containers below the returned cgroup.
func (c *cluster) bootPeer(t *testing.T, name string) (m *testbed.Machine, cgroup string) {
	t.Helper()
	m, err := c.Wire.NewMachine(name, filepath.Join(c.Dir, name), false)
	must(t, err)
	must(t, m.Boot())

	cgroup = name + "-" + filepath.Base(c.Dir)
	t.Cleanup(func() {
		must(t, m.PowerOff())
		must(t, eventually(context.Background(), func(context.Context) error { return removeCgroup(cgroup) }))
	})
	return m, cgroup
}

// startEngine starts an engine that is logged in to the cluster's registry.
func startEngine(t *testing.T, c *cluster) *engine {
	t.Helper()
	m, cgroup := c.bootPeer(t, "docker")
	e := &engine{env: []string{"PATH=" + os.Getenv("PEERS_BIN") + ":" + os.Getenv("PATH"), "HOME=" + m.Dir,
		"DOCKER_HOST=unix://" + m.Dir + "/docker.sock", "SSL_CERT_FILE=" + c.registry.CAFile()}}
	_, err := m.Start("agent.log", e.env, "bash", "testdata/dockerd.sh", m.Dir, cgroup)
	must(t, err)

	err = eventually(t.Context(), func(ctx context.Context) error {
		_, err := e.shell(ctx, m.Dir, "echo "+c.password+" | docker login -u ci --password-stdin "+c.registry.Addr())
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

// removeCgroup removes a cgroup and its children. Unlike its processes and mounts, they outlast a machine.
func removeCgroup(name string) error {
	roots, _ := filepath.Glob("/sys/fs/cgroup/*/" + name) // the pattern is valid
	var errs []error
	for _, root := range append(roots, "/sys/fs/cgroup/"+name) {
		var dirs []string
		_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, path)
			}
			return nil // the root exists in only one of the two cgroup versions
		})

		for _, dir := range slices.Backward(dirs) {
			errs = append(errs, os.Remove(dir))
		}
	}
	return errors.Join(errs...)
}
