package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"golang.org/x/crypto/bcrypt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// tagCluster runs containers from a private docker-registry, whose requests it records.
type tagCluster struct {
	*testing.T
	node     *testbed.Node
	dir      string
	registry string // as in image names
	backend  string // for skopeo
	proxy    *http.Server

	mu       sync.Mutex
	requests []string // "METHOD PATH"
}

func newTagCluster(t *testing.T) *tagCluster {
	if peersDir() == "" {
		t.Skip("runs in make test-peers, which installs the programs")
	}

	c := &tagCluster{T: t, dir: t.TempDir()}
	dir, err := os.MkdirTemp("", "tags-") // short, because a socket path is limited to 107 bytes
	c.check(err)
	bed, err := testbed.New(testbed.Options{
		Dir: dir, Drover: os.Getenv("DROVER_BIN"), Servers: 1, Driver: testbed.DriverContainerd,
		ConfigFor: func(host net.IP) string {
			c.registry, c.backend = host.String()+":5000", host.String()+":5001"
			return fmt.Sprintf("drivers {\ncontainerd {\nregistry %q { plain_http = true }\n}\n}\n", c.registry)
		},
	})
	if err != nil {
		t.Fatal(errors.Join(err, testbed.RemoveTraces(dir), os.RemoveAll(dir)))
	}
	t.Cleanup(func() { c.check(errors.Join(bed.Destroy(), os.RemoveAll(dir))) })

	c.node = bed.Nodes[0]
	c.startRegistry()
	_, err = bed.WaitReady(t.Context(), 2*time.Minute)
	c.check(err)
	c.await(func(ctx context.Context) error { // until the feature level has risen
		login := api.RegistryCredentials{Username: "ci", Password: "s3cret"}
		_, err := c.node.API.RegistryLogin(ctx, c.registry, login, api.WriteOptions{})
		return err
	})
	return c
}

func (c *tagCluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *tagCluster) await(condition func(context.Context) error) {
	c.Helper()
	_, err := waitfor.Poll(c.Context(), 2*commandTimeout, time.Second/2, condition)
	c.check(err)
}

func (c *tagCluster) file(name, text string) string {
	path := filepath.Join(c.dir, name)
	c.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (c *tagCluster) startRegistry() {
	hash, err := bcrypt.GenerateFromPassword([]byte("s3cret"), bcrypt.MinCost)
	c.check(err)
	config := fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %q}}\nhttp: {addr: %q}\n"+
		"auth: {htpasswd: {realm: registry, path: %q}}\n", c.dir, c.backend, c.file("htpasswd", "ci:"+string(hash)))
	cmd := exec.CommandContext(c.Context(), "docker-registry", "serve", c.file("registry.yml", config))
	c.check(cmd.Start())
	c.Cleanup(func() { _ = cmd.Wait() }) // it is killed with the context

	listener, err := net.Listen("tcp", c.registry)
	c.check(err)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.backend})
	forward.Transport = &http.Transport{}
	c.proxy = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		c.requests = append(c.requests, r.Method+" "+r.URL.Path)
		c.mu.Unlock()
		forward.ServeHTTP(w, r)
	})}
	go func() { _ = c.proxy.Serve(listener) }() // ends with Close
	c.Cleanup(func() { _ = c.proxy.Close() })
}

func (c *tagCluster) takeRequests() (all []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, c.requests = c.requests, nil
	return all
}

// push moves a tag with skopeo. An empty architecture is that of this machine.
func (c *tagCluster) push(tag, architecture string, env ...string) {
	img, err := image.Build(os.Getenv("HELLO_BIN"), image.Config{Env: env})
	c.check(err)
	if architecture != "" {
		config, err := img.ConfigFile()
		c.check(err)
		config.Architecture = architecture
		img, err = mutate.ConfigFile(img, config)
		c.check(err)
	}

	archive := filepath.Join(c.TempDir(), "image.tar")
	c.check(image.WriteTar(img, archive, "hello:1"))
	out, err := exec.CommandContext(c.Context(), "skopeo", "--insecure-policy", "copy", "--dest-tls-verify=false",
		"--dest-creds=ci:s3cret", "docker-archive:"+archive, "docker://"+c.backend+"/"+tag).CombinedOutput()
	if err != nil {
		c.Fatalf("skopeo: %v\n%s", err, out)
	}
}

func (c *tagCluster) try(ctx context.Context, succeeds bool, line string, texts ...string) error {
	out, err := c.node.Drover(ctx, strings.Fields(line)...)
	lacks := func(text string) bool { return !strings.Contains(out, text) }
	if (err == nil) != succeeds || slices.ContainsFunc(texts, lacks) {
		return fmt.Errorf("drover %s: want success %t and %q, got %v:\n%s", line, succeeds, texts, err, out)
	}
	c.Logf("drover %s\n%s", line, out)
	return nil
}

func (c *tagCluster) drover(succeeds bool, line string, texts ...string) {
	c.Helper()
	c.check(c.try(c.Context(), succeeds, line, texts...))
}

func (c *tagCluster) awaitOutput(line string, texts ...string) {
	c.Helper()
	c.await(func(ctx context.Context) error { return c.try(ctx, true, line, texts...) })
}

// allocs returns the IDs of all allocations that a group of the job shop has had.
func (c *tagCluster) allocs(group string) (ids []string) {
	all, _, err := c.node.API.JobAllocations(c.Context(), "shop", api.QueryOptions{})
	c.check(err)
	for _, a := range all {
		if a.TaskGroup == group {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

func TestNewerImagesOfAComposeProject(t *testing.T) {
	c := newTagCluster(t)
	c.push("web:main", "", "HELLO_VERSION=1")
	c.push("db:16", "", "HELLO_VERSION=db")
	apply := "apply --yes --stack shop -f " + c.file("compose.yaml", fmt.Sprintf(`name: shop
services:
  web:
    image: %[1]s/web:main
    restart: always
    x-drover: {newer_images: auto}
  db:
    image: %[1]s/db:16
    restart: always
`, c.registry))
	c.drover(true, apply)
	c.awaitOutput("job status shop", "serving v0") // the node has finished pulling
	db := c.allocs("db")

	c.takeRequests()
	c.drover(true, "image outdated", "No job has a tag that has moved")
	requests := c.takeRequests()
	isPull := func(request string) bool { return !strings.HasPrefix(request, "HEAD ") }
	if len(requests) == 0 || slices.ContainsFunc(requests, isPull) {
		t.Errorf("a check sent the requests %q, want only HEAD", requests)
	}

	c.push("web:main", "", "HELLO_VERSION=2")
	c.drover(true, "image outdated", "web:main", "automatic")
	c.awaitOutput("job status shop", "serving v1", "image-update", "successful")
	c.drover(true, apply)
	if web := c.allocs("web"); len(web) != 2 {
		t.Errorf("web has had the allocations %v, want two", web)
	}

	c.push("web:main", "", "HELLO_CRASH=1ms")
	c.drover(true, "image outdated", "web:main")
	c.awaitOutput("job status shop", "v2 failed, rolled back", "tried before")
	c.drover(true, apply+" --pin=keep")

	c.push("web:main", "s390x", "HELLO_VERSION=4")
	c.drover(true, "image outdated", "web:main")
	c.awaitOutput("health", "not updated automatically", "wrong architecture")
	c.drover(false, "job update shop --yes", "wrong architecture")
	if now := c.allocs("db"); !slices.Equal(now, db) {
		t.Errorf("db has had the allocations %v, want %v", now, db)
	}

	c.push("web:main", "", "HELLO_VERSION=5")
	c.push("db:16", "", "HELLO_VERSION=db2")
	c.drover(true, "job update shop --yes", "web:main", "db:16")
	c.drover(true, "stack revert shop --yes")
	c.drover(true, "image outdated", "db:16", "tried before")

	c.drover(true, "registry logout "+c.registry)
	c.drover(false, "image outdated", "could not be checked")
	c.check(c.proxy.Close())
	c.drover(false, "job update shop --yes", "may not be up to date")
}

func TestAutomaticUpdateOfAWriter(t *testing.T) {
	c := newTagCluster(t)
	c.push("app:main", "", "HELLO_VERSION=1")
	deploy := "deploy " + c.registry + "/app:main --name shop --volume data:/data --auto-update 0s"
	c.drover(false, deploy+" --revert-data=false", "must restore its data")
	c.drover(true, deploy)

	c.push("app:main", "", "HELLO_CRASH=1ms")
	c.drover(true, "image outdated", "automatic")
	c.awaitOutput("job status shop", "v1 failed, rolled back", "tried before")
	c.drover(true, "volume snapshot list data", "before-restore")
}
