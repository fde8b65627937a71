package peers

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// catalogCluster is a cluster whose worker runs the clients of the Consul-compatible catalog.
type catalogCluster struct {
	*cluster
	worker *testbed.Node
	dir    string // readable by every user
	hello  string // the examples' web server
}

// Ports of the proxies on the worker.
const (
	traefikPort = 8001 + iota
	traefikWatchPort
	traefikConnectPort
	haproxyPort
	nginxPort
)

func TestConsulCatalog(t *testing.T) {
	c := &catalogCluster{cluster: newCluster(t, "")}
	c.worker = c.Nodes[1]
	var err error
	if c.dir, err = os.MkdirTemp("", "drover-catalog-"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(c.dir) })
	if err := os.Chmod(c.dir, 0o755); err != nil {
		t.Fatal(err)
	}
	c.hello = filepath.Join(c.dir, "hello")
	if out, err := exec.Command("go", "build", "-o", c.hello, "../../examples/hello").CombinedOutput(); err != nil {
		t.Fatalf("build hello: %v\n%s", err, out)
	}
	c.runJob(t, "routed", "hello="+c.hello, "dir="+c.dir)
	c.runJob(t, "moving", "hello="+c.hello)
	c.startProxies(t)

	for name, port := range map[string]int{"Traefik": traefikPort, "Traefik with watch": traefikWatchPort,
		"Traefik with connectAware": traefikConnectPort, "HAProxy": haproxyPort} {
		t.Run(name, func(t *testing.T) { c.awaitBackends(t, port, "routed", "0 1") })
	}
	t.Run("nginx", func(t *testing.T) { c.awaitBackends(t, nginxPort, "moving", "first") })
	t.Run("Fabio", c.fabio)
	t.Run("Prometheus", c.prometheus)
	t.Run("outside", c.outside)
	t.Run("port change", func(t *testing.T) {
		c.awaitBackends(t, traefikWatchPort, "moving", "first")
		c.runJob(t, "moving", "hello="+c.hello, "port=second")
		c.awaitBackends(t, traefikWatchPort, "moving", "second") // this Traefik polls only once an hour
	})
	t.Run("agent restart", c.restartAgent)
	t.Run("failing instance", func(t *testing.T) {
		c.write(t, "fail-1", "")
		for _, port := range []int{traefikPort, traefikWatchPort, traefikConnectPort, haproxyPort} {
			c.awaitBackends(t, port, "routed", "0")
		}
	})
	t.Run("port taken", c.portTaken)
}

func (c *catalogCluster) drover(t *testing.T, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	out, err := c.Nodes[0].Drover(ctx, args...)
	if err != nil {
		t.Fatalf("drover %v: %v\n%s", args, err, out)
	}
	return out
}

func (c *catalogCluster) runJob(t *testing.T, name string, variables ...string) {
	t.Helper()
	file, err := filepath.Abs(filepath.Join("testdata", name+".nomad.hcl"))
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"job", "run", file}
	for _, v := range variables {
		args = append(args, "--var", v)
	}
	c.drover(t, args...)
}

// write writes a file in the test's directory and returns its path.
func (c *catalogCluster) write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(c.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// start starts a program on the worker. Its output is logged if the test fails.
func (c *catalogCluster) start(t *testing.T, name, program string, args ...string) {
	t.Helper()
	path, err := exec.LookPath(program)
	if err == nil {
		_, err = c.worker.Start(name+".log", nil, append([]string{path}, args...)...)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if out, err := os.ReadFile(filepath.Join(c.worker.Dir, name+".log")); err == nil && t.Failed() {
			t.Logf("%s:\n%s", name, out[max(0, len(out)-2000):])
		}
	})
}

func (c *catalogCluster) startProxies(t *testing.T) {
	const provider = "--providers.consulcatalog."
	for port, options := range map[int][]string{
		traefikPort:        nil,
		traefikWatchPort:   {provider + "watch", provider + "refreshInterval=1h"},
		traefikConnectPort: {provider + "connectAware"},
	} {
		c.start(t, fmt.Sprint("traefik-", port), filepath.Join(peersDir(), "traefik"), append(options,
			"--global.checkNewVersion=false", "--global.sendAnonymousUsage=false", provider+"prefix=proxy",
			fmt.Sprint("--entryPoints.web.address=:", port))...)
	}
	c.start(t, "haproxy", "haproxy", "-db", "-f", c.write(t, "haproxy.cfg", fmt.Sprintf(`
global
  maxconn 100
resolvers consul
  nameserver consul 127.0.0.1:8600
  accepted_payload_size 8192
  hold valid 1s
listen web
  mode http
  bind :%d
  balance roundrobin
  timeout connect 10s
  timeout client 10s
  timeout server 10s
  server-template routed 4 _routed._tcp.service.consul resolvers consul resolve-opts allow-dup-ip init-addr none
`, haproxyPort)))
	var moving []struct{ ServicePort int }
	c.query(t, "catalog/service/moving", &moving)
	c.start(t, "nginx", "nginx", "-e", "stderr", "-c", c.write(t, "nginx.conf", fmt.Sprintf(`
daemon off;
master_process off;
pid %s/nginx.pid;
events {}
http {
  access_log off;
  server {
    listen %d;
    resolver 127.0.0.1:8600 valid=1s;
    set $backend moving.service.consul;
    location / { proxy_pass http://$backend:%d; }
  }
}`, c.dir, nginxPort, moving[0].ServicePort)))
}

// fetch sends a request from a network namespace, and decodes a response with status 200 into out.
func fetch(ctx context.Context, netns, url string, out any) (*http.Response, error) {
	client := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return testbed.DialIn(ctx, netns, new(net.Dialer), "tcp4", addr)
		}}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	res, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return res, fmt.Errorf("%s: %s: %s (%v)", url, res.Status, body, err)
	}
	return res, json.Unmarshal(body, out)
}

// local sends a request to a port on the worker's loopback interface.
func (c *catalogCluster) local(ctx context.Context, port int, path string, out any) (*http.Response, error) {
	return fetch(ctx, c.worker.NetNS(), fmt.Sprintf("http://127.0.0.1:%d/%s", port, path), out)
}

// query queries the worker's catalog and returns the index of the response.
func (c *catalogCluster) query(t *testing.T, path string, out any) string {
	t.Helper()
	res, err := c.local(t.Context(), 8500, "v1/"+path, out)
	if err != nil {
		t.Fatal(err)
	}
	return res.Header.Get("X-Consul-Index")
}

func eventually(t *testing.T, check func(ctx context.Context) error) {
	t.Helper()
	if _, err := waitfor.Eventually(t.Context(), commandTimeout, time.Second/4, check); err != nil {
		t.Fatal(err)
	}
}

// checkBackends returns an error unless exactly the wanted backends respond to requests through a proxy. Those of the
// service routed are identified by their index, and those of moving by their task.
func (c *catalogCluster) checkBackends(ctx context.Context, port int, service, want string) error {
	seen := map[string]bool{}
	for range 8 {
		var hello struct{ Index, Version string }
		if _, err := c.local(ctx, port, service, &hello); err != nil {
			return err
		}
		seen[map[string]string{"routed": hello.Index, "moving": hello.Version}[service]] = true
	}
	if got := strings.Join(slices.Sorted(maps.Keys(seen)), " "); got != want {
		return fmt.Errorf("backends of %s at port %d: got %q, want %q", service, port, got, want)
	}
	return nil
}

func (c *catalogCluster) awaitBackends(t *testing.T, port int, service, want string) {
	t.Helper()
	eventually(t, func(ctx context.Context) error { return c.checkBackends(ctx, port, service, want) })
}

// fabio makes the requests from which Fabio builds its routing table. No registry has Fabio itself.
func (c *catalogCluster) fabio(t *testing.T) {
	var self struct{ Config struct{ Datacenter string } }
	c.query(t, "agent/self", &self)
	if self.Config.Datacenter != "dc1" {
		t.Errorf("agent/self: %+v", self)
	}
	var checks []struct {
		Node, ServiceID, ServiceName, Status string
		ServiceTags                          []string
	}
	c.query(t, "health/state/any?consistent=", &checks)
	var backends []string
	for _, check := range checks {
		if check.Status != "passing" || !slices.Contains(check.ServiceTags, "urlprefix-/routed") {
			continue
		}
		var instances []struct {
			Node, ServiceID, ServiceAddress string
			ServicePort                     int
		}
		c.query(t, "catalog/service/"+check.ServiceName+"?consistent=", &instances)
		for _, in := range instances {
			if in.Node == check.Node && in.ServiceID == check.ServiceID {
				var hello struct{ Index string }
				url := fmt.Sprintf("http://%s:%d/routed", in.ServiceAddress, in.ServicePort)
				if _, err := fetch(t.Context(), c.worker.NetNS(), url, &hello); err != nil {
					t.Error(err)
				}
				backends = append(backends, hello.Index)
			}
		}
	}
	if !slices.Equal(slices.Sorted(slices.Values(backends)), []string{"0", "1"}) {
		t.Errorf("backends: got %v, want 0 and 1", backends)
	}
	const key = "v1/kv/fabio/config?recurse=&consistent="
	res, err := c.local(t.Context(), 8500, key, nil)
	if res == nil || res.StatusCode != http.StatusNotFound {
		t.Fatalf("a key: %v", err)
	}
	start := time.Now()
	res, err = c.local(t.Context(), 8500, key+"&wait=1s&index="+res.Header.Get("X-Consul-Index"), nil)
	if res == nil || res.StatusCode != http.StatusNotFound || time.Since(start) < time.Second {
		t.Errorf("a watch of a key returned after %s: %v", time.Since(start), err)
	}
}

// prometheus runs Prometheus in the pod network of a namespace that the policy does not show.
func (c *catalogCluster) prometheus(t *testing.T) {
	binary, err := os.ReadFile(filepath.Join(peersDir(), "prometheus")) // the task's user may not reach the original
	if err != nil {
		t.Fatal(err)
	}
	c.drover(t, "namespace", "apply", "monitoring")
	policy := c.write(t, "catalog.hcl", `namespace "default" { capabilities = ["read-job"] }`)
	c.drover(t, "acl", "policy", "apply", "consul-catalog", policy)
	c.runJob(t, "prometheus", "prometheus="+c.write(t, "prometheus", string(binary)))
	eventually(t, func(ctx context.Context) error {
		var res struct {
			Data struct {
				ActiveTargets []struct{ DiscoveredLabels map[string]string }
			}
		}
		var failures []error
		for _, n := range c.Nodes {
			_, err := fetch(ctx, c.worker.NetNS(), fmt.Sprintf("http://%s:9090/api/v1/targets", n.IP), &res)
			failures = append(failures, err)
		}
		found := map[string]int{}
		for _, target := range res.Data.ActiveTargets {
			label := func(name string) string { return target.DiscoveredLabels["__meta_consul_"+name] }
			if label("service") != "routed" || strings.Contains(label("tags"), ",urlprefix-/routed,") &&
				label("service_metadata_team")+label("service_metadata_external_source") == "shopnomad" &&
				label("health")+label("dc") == "passingdc1" &&
				slices.ContainsFunc(c.Nodes, func(n *testbed.Node) bool { return n.Name == label("node") }) {
				found[label("service")]++
			}
		}
		want := map[string]int{"routed": 2, "moving": 1, "prometheus": 1, "consul": 1, "nomad": 1, "nomad-client": 2}
		if !maps.Equal(found, want) {
			return fmt.Errorf("targets: got %v, want %v: %+v %v", found, want, res, failures)
		}
		return nil
	})
	var services map[string]any
	c.query(t, "catalog/services", &services)
	if services["prometheus"] != nil {
		t.Errorf("a client on the node sees the namespace monitoring: %v", services)
	}
}

// outside checks that a host outside the cluster needs a valid token.
func (c *catalogCluster) outside(t *testing.T) {
	const own = "/proc/self/ns/net"
	var services map[string]any
	res, err := fetch(t.Context(), c.Nodes[0].NetNS(), fmt.Sprintf("http://%s:8500/v1/catalog/services", c.worker.IP),
		&services)
	if res == nil || res.StatusCode != http.StatusForbidden {
		t.Errorf("from another node: got %v, want status 403", err)
	}
	for _, url := range []string{
		fmt.Sprintf("http://%s:8500/v1/catalog/services", c.worker.IP),
		fmt.Sprintf("http://%s:8500/v1/catalog/services?token=left-over", c.worker.IP),
	} {
		if res, err := fetch(t.Context(), own, url, &services); res == nil || res.StatusCode != http.StatusForbidden {
			t.Errorf("%s: got %v, want status 403", url, err)
		}
	}
	c.query(t, "catalog/services?token=left-over", &services)
	if _, err := fetch(t.Context(), own, fmt.Sprintf("http://%s:8500/v1/catalog/services?token=%s", c.worker.IP,
		c.env["DROVER_TOKEN"]), &services); err != nil {
		t.Errorf("with a token: %v", err)
	}
}

// restartAgent checks that the proxies keep their routes while the agent is down and while it starts.
func (c *catalogCluster) restartAgent(t *testing.T) {
	keepRoutes := func(d time.Duration) {
		tick := time.NewTicker(time.Second / 10)
		defer tick.Stop()
		for start := time.Now(); time.Since(start) < d; <-tick.C {
			for _, port := range []int{traefikPort, traefikWatchPort, traefikConnectPort, haproxyPort} {
				if _, err := c.local(t.Context(), port, "routed", new(any)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if err := c.worker.KillAgent(t.Context()); err != nil {
		t.Fatal(err)
	}
	keepRoutes(2 * time.Second)
	if err := c.worker.StartAgent(); err != nil {
		t.Fatal(err)
	}
	keepRoutes(5 * time.Second)
}

// portTaken restarts the agent while another program listens on port 8500, as Consul does on loopback.
func (c *catalogCluster) portTaken(t *testing.T) {
	if err := c.worker.KillAgent(t.Context()); err != nil {
		t.Fatal(err)
	}
	var other net.Listener
	if err := testbed.InNetNS(c.worker.NetNS(), func() (err error) {
		other, err = net.Listen("tcp4", "127.0.0.1:8500")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err := c.worker.StartAgent(); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"node", "status", c.worker.Name}, {"health"}} {
		eventually(t, func(ctx context.Context) error {
			out, _ := c.Nodes[0].Drover(ctx, args...) // health may report the failing instance
			if !strings.Contains(strings.Join(strings.Fields(out), " "), "ort 8500 is in use by another program") {
				return fmt.Errorf("drover %v does not mention the port:\n%s", args, out)
			}
			t.Log(out)
			return nil
		})
	}
}
