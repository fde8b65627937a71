package apps

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
)

// cluster is a secure cluster that is logged in to a private registry.
type cluster struct {
	*testbed.Testbed
	via      *testbed.Node // receives the commands
	registry *testbed.Registry
	bases    map[string]v1.Layer // of the images that were pushed, by tag
	password string              // of the registry and of every application
}

// newCluster returns a cluster of three servers whose registry has all images.
func newCluster(t *testing.T, workers int) *cluster {
	t.Helper()
	c := startCluster(t, 3, workers, nil)
	c.pushImages(t, baseLayer(), images())
	return c
}

func startCluster(t *testing.T, servers, workers int, prepare func(*testbed.Node) error) *cluster {
	t.Helper()
	dir, err := os.MkdirTemp("", "apps-") // short, because a socket path is limited to 107 bytes
	must(t, err)
	t.Cleanup(func() { must(t, errors.Join(testbed.RemoveTraces(dir), os.RemoveAll(dir))) })

	c := &cluster{password: rand.Text(), bases: map[string]v1.Layer{}}
	c.registry = &testbed.Registry{Dir: dir, User: "ci", Password: c.password}
	c.Testbed, err = testbed.New(testbed.Options{Dir: dir, Drover: os.Getenv("DROVER_BIN"), Servers: servers,
		Clients: workers, Driver: testbed.DriverContainerd, OwnDisks: true,
		ConfigFor: c.registry.AgentConfig, Prepare: prepare})
	must(t, err)
	c.via = c.Nodes[len(c.Nodes)-1]
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(testbed.LogTails(dir, 15, "[WARN]", "[ERROR]"))
		}
		must(t, c.Destroy())
	})

	t.Cleanup(c.registry.Stop)
	must(t, c.registry.Start(t.Context()))

	_, err = c.WaitReady(t.Context(), patience)
	must(t, err)
	c.logIn(t, "default")
	return c
}

func (c *cluster) logIn(t *testing.T, namespace string) {
	t.Helper()
	_, err := c.shell(t.Context(), c.Dir, `echo "$PASSWORD" | drover registry login --username ci --password-stdin `+
		c.registry.Addr()+" --namespace "+namespace)
	must(t, err)
}

func (c *cluster) runJob(t *testing.T, text string) {
	t.Helper()
	_, err := c.shell(t.Context(), c.Dir, "drover job run - <<'END'\n"+text+"\nEND")
	must(t, err)
}

// pushImages pushes the first build of some images, on top of the layer in a file. Later builds get the same layer.
func (c *cluster) pushImages(t *testing.T, file string, all []image) {
	t.Helper()
	layer, err := tarball.LayerFromFile(file)
	must(t, err)

	// The registry takes the layer from the first image's repository, which saves the other uploads.
	first, err := name.NewTag(c.registry.Addr() + "/" + all[0].tag)
	must(t, err)
	for _, i := range all {
		c.bases[i.tag] = &remote.MountableLayer{Layer: layer, Reference: first}
		c.push(t, i, 1)
	}
}

func (c *cluster) push(t *testing.T, i image, build int) {
	t.Helper()
	img, err := i.build(c.bases[i.tag], build)
	must(t, err)
	must(t, c.registry.PushImage(t.Context(), i.tag, img))
}

// copyProject copies a directory for one of its users, and makes a file in it refer to the registry's images.
func (c *cluster) copyProject(t *testing.T, user, source, file string) (dir string) {
	t.Helper()
	dir = filepath.Join(c.Dir, "home", user, filepath.Base(source))
	must(t, os.CopyFS(dir, os.DirFS(source)))
	text, err := os.ReadFile(filepath.Join(dir, file))
	must(t, err)

	var pairs []string
	for _, i := range images() {
		pairs = append(pairs, i.tag, c.registry.Addr()+"/"+i.tag)
	}
	must(t, os.WriteFile(filepath.Join(dir, file), []byte(strings.NewReplacer(pairs...).Replace(string(text))), 0o644))
	return dir
}

// shell runs commands as a user who is logged in to the cluster. The user has no Docker, so that a first apply takes
// nothing from the host's.
func (c *cluster) shell(ctx context.Context, dir, commands string) (string, error) {
	env := append(c.via.Env(), "PASSWORD="+c.password, "HOME="+c.Dir, "DOCKER_HOST=unix://"+c.Dir+"/none.sock",
		"PATH="+filepath.Dir(c.Drover)+":"+os.Getenv("PATH"))
	out, err := run(ctx, dir, env, "bash", "-ec", commands)
	if err != nil {
		err = fmt.Errorf("%s: %w", commands, err)
	}
	return out, err
}

func (c *cluster) allocations(ctx context.Context, job string) ([]api.AllocListItem, error) {
	allocs, _, err := c.via.API.JobAllocations(ctx, job, api.QueryOptions{})
	return allocs, err
}

// describe returns what a user would read about a job that does not work.
func (c *cluster) describe(ctx context.Context, job string) string {
	commands := "set +e -x; drover job why " + job + "; drover ps " + job
	allocs, _ := c.allocations(ctx, job) // the commands report the same error
	for _, a := range allocs {
		if a.NextAllocation == "" {
			commands += "; drover alloc logs --tail 15 " + a.ID
		}
	}

	out, _ := c.shell(ctx, c.Dir, commands) // the output includes any error
	return out
}
