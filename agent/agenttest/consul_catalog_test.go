package agenttest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

func catalogTransport(from *simnet.Host, to *Node) http.RoundTripper {
	return &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return from.Dial(ctx, to.Host.IP()+":8500")
		}}
}

// catalogClient sends requests from a host to the catalog of a node.
type catalogClient struct {
	from   *simnet.Host
	to     *Node
	header http.Header
}

func (n *Node) catalog() catalogClient { return catalogClient{from: n.Host, to: n} }

func (c catalogClient) with(header, value string) catalogClient {
	c.header = http.Header{header: {value}}
	return c
}

type catalogResponse struct {
	status      int // 0 if the request failed
	index, body string
	took        time.Duration
}

func (c catalogClient) get(path string) catalogResponse {
	start := time.Now()
	req, _ := http.NewRequest(http.MethodGet, "http://consul/v1/"+path, nil) // the paths are valid
	maps.Copy(req.Header, c.header)
	res, err := catalogTransport(c.from, c.to).RoundTrip(req)
	if err != nil {
		return catalogResponse{body: err.Error()}
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body) // a truncated body fails the comparison
	if res.StatusCode == http.StatusServiceUnavailable && res.Header.Get("Retry-After") == "" {
		return catalogResponse{body: "status 503 without Retry-After"}
	}
	return catalogResponse{res.StatusCode, res.Header.Get("X-Consul-Index"), string(body), time.Since(start)}
}

// watch starts a blocking query at the current index.
func (c catalogClient) watch(path string) <-chan catalogResponse {
	done := make(chan catalogResponse, 1)
	index := c.get(path).index
	go func() { done <- c.get(path + "?wait=2m&index=" + index) }()
	return done
}

// lists returns an error unless the catalog has exactly the given services, apart from those of the agents.
func (c catalogClient) lists(want ...string) error {
	res := c.get("catalog/services")
	var services map[string][]string
	if err := json.Unmarshal([]byte(res.body), &services); err != nil {
		return fmt.Errorf("%+v", res)
	}
	want = slices.Sorted(slices.Values(append(want, "consul", "nomad", "nomad-client")))
	if got := slices.Sorted(maps.Keys(services)); !slices.Equal(got, want) {
		return fmt.Errorf("services: got %v, want %v", got, want)
	}
	return nil
}

// hasPorts returns an error unless the passing instances of a service have exactly the given ports.
func (c catalogClient) hasPorts(service string, want ...int) error {
	res := c.get("health/service/" + service + "?passing")
	var entries []struct{ Service struct{ Port int } }
	if err := json.Unmarshal([]byte(res.body), &entries); err != nil {
		return fmt.Errorf("%+v", res)
	}
	var got []int
	for _, e := range entries {
		got = append(got, e.Service.Port)
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("ports of %s: got %v, want %v", service, got, want)
	}
	return nil
}

// runService runs a job with a service that has no checks, and returns the job's warnings.
func (c *Cluster) runService(namespace, name string, port int, tags ...string) []string {
	c.t.Helper()
	j := Job(name, 1)
	j.Namespace = namespace
	j.TaskGroups[0].Services = []state.Service{{Name: name, Provider: "nomad", PortLabel: fmt.Sprint(port), Tags: tags}}
	res, err := c.Nodes[0].Root().RegisterJob(c.t.Context(), &api.JobRegisterRequest{Job: j},
		api.WriteOptions{Namespace: namespace})
	if err != nil {
		c.t.Fatal(err)
	}
	return res.Warnings
}

func (c *Cluster) succeed(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func TestCatalogBlockingQueries(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		catalog := c.Nodes[1].catalog()
		c.runService("default", "web", 8080, "urlprefix-/web")
		c.Eventually(time.Minute, func() error { return catalog.hasPorts("web", 8080) })

		web, absent, kv := catalog.watch("health/service/web"), catalog.watch("health/service/db"),
			catalog.watch("kv/fabio/config")
		names, checks := catalog.watch("catalog/services"), catalog.watch("health/state/any")
		c.runService("default", "other", 9090)
		for name, woken := range map[string]<-chan catalogResponse{"names": names, "checks": checks} {
			if res := <-woken; res.took > 5*time.Second || !strings.Contains(res.body, `"other"`) {
				t.Errorf("%s after a new service: %+v", name, res)
			}
		}
		for want, idle := range map[string]<-chan catalogResponse{`"Port":8080`: web, "[]": absent, "": kv} {
			res := <-idle
			if res.took < 2*time.Minute || res.took > 130*time.Second || !strings.Contains(res.body, want) ||
				res.index == "" || (res.status == http.StatusNotFound) != (want == "") {
				t.Errorf("an idle query should return %q after two minutes: %+v", want, res)
			}
		}
		if res := catalog.get("health/service/web?index=99999999"); res.took > time.Second {
			t.Errorf("a query with an index from the future blocked: %+v", res)
		}

		before := catalog.get("health/state/any").body
		c.runService("default", "web", 8081, "urlprefix-/web")
		c.Eventually(time.Minute, func() error { return catalog.hasPorts("web", 8081) })
		if catalog.get("health/state/any").body == before {
			t.Error("the checks do not reflect a new port")
		}
		web = catalog.watch("health/service/web")
		c.succeed(c.Nodes[0].API.StopJob(t.Context(), "web", true, api.WriteOptions{}))
		if res := <-web; res.took > 5*time.Second || strings.Contains(res.body, "passing") {
			t.Errorf("after the job was stopped: %+v", res)
		}
		c.Eventually(time.Minute, func() error { return catalog.lists("other") })

		pending := catalog.watch("health/service/other")
		time.Sleep(time.Second)
		c.Nodes[1].Stop()
		if res := <-pending; res.took > 5*time.Second || !strings.Contains(res.body, "9090") {
			t.Errorf("when the agent stops: %+v", res)
		}
	})
}

// TestCatalogSurvivesOutages checks that the catalog is never empty, which would make proxies drop their routes.
func TestCatalogSurvivesOutages(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1, Config: serversOnly(3)}, func(t *testing.T, c *Cluster) {
		worker := c.Nodes[3]
		catalog := worker.catalog()
		hasWeb := func() error { return catalog.hasPorts("web", 8080) }
		c.runService("default", "web", 8080)
		c.Eventually(time.Minute, hasWeb)
		backup := c.backup(worker)
		for _, n := range []*Node{worker, c.Follower(), c.Leader()} {
			n.Stop()
			n.Start()
			c.Eventually(time.Minute, func() error {
				err := n.catalog().hasPorts("web", 8080)
				if err != nil && strings.HasPrefix(err.Error(), "ports") {
					t.Fatalf("after a restart of %s: %v", n.Name, err)
				}
				return err
			})
			c.WaitReady(time.Minute)
		}

		c.runService("default", "late", 9090)
		c.Eventually(time.Minute, func() error { return catalog.lists("web", "late") })
		c.restore(worker, backup)
		c.Always(10*time.Second, hasWeb)
		c.Eventually(time.Minute, func() error { return catalog.lists("web") })

		for _, n := range c.Servers() {
			n.Crash()
		}
		c.Always(time.Minute, hasWeb)
		if err := catalog.with("X-Consul-Token", "left-over").hasPorts("web", 8080); err != nil {
			t.Errorf("an unknown token without servers: %v", err)
		}
		worker.Stop()
		worker.Start()
		time.Sleep(time.Second)
		if res := catalog.get("catalog/services"); res.status != http.StatusServiceUnavailable {
			t.Errorf("without a copy of the catalog: %+v", res)
		}
		for _, n := range c.Servers() {
			n.Restart()
		}
		c.Eventually(2*time.Minute, hasWeb)
	})
}

func TestCatalogAccess(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll() // anonymous users may do everything, which must not affect the catalog
		ctx, root, w := t.Context(), c.Nodes[0].Root(), api.WriteOptions{}
		reads := func(name string, namespaces ...string) *state.ACLPolicy {
			p := &state.ACLPolicy{Name: name}
			for _, ns := range namespaces {
				p.Namespaces = append(p.Namespaces, state.NamespaceRule{Name: ns, Access: state.AccessRead})
			}
			return p
		}
		for _, ns := range []string{"shop", "blog"} {
			c.succeed(root.PutNamespace(ctx, &state.Namespace{Name: ns}, w))
		}
		c.runService("shop", "web", 8001)
		c.runService("blog", "web", 8002)
		c.runService("default", "api", 8003)
		local, outside := c.Nodes[3].catalog(), catalogClient{from: c.admin, to: c.Nodes[3]}
		c.Eventually(time.Minute, func() error { return local.hasPorts("api", 8003) })
		for _, client := range []catalogClient{local, local.with("X-Consul-Token", "left-over")} {
			c.succeed(nil, client.lists("api"))
			c.succeed(nil, client.hasPorts("web"))
			c.succeed(nil, client.hasPorts("web.shop"))
		}
		for _, client := range []catalogClient{outside, outside.with("X-Consul-Token", "left-over"),
			local.with("X-Forwarded-For", "127.0.0.1"), {from: c.Nodes[1].Host, to: c.Nodes[3]}} {
			if res := client.get("catalog/services"); res.status != http.StatusForbidden {
				t.Errorf("from %s with %v: %+v", client.from.IP(), client.header, res)
			}
		}
		for from, want := range map[*simnet.Host]string{
			c.admin: "REFUSED", c.Nodes[1].Host: "REFUSED", c.Nodes[3].Host: "\t1 1 8003 ",
		} {
			if got := querySRV(t, from, c.Nodes[3], "api.service.consul."); !strings.Contains(got, want) {
				t.Errorf("DNS from %s: got %s, want %q", from.IP(), got, want)
			}
		}
		time.Sleep(time.Second) // until the node has reported that its catalog is used
		if got := c.runService("blog", "web", 8002, "traefik.enable=true"); !strings.Contains(fmt.Sprint(got),
			"does not show namespace \"blog\"") {
			t.Errorf("warnings for a hidden service: %q", got)
		}

		t.Log("a token adds its namespaces until it is revoked")
		c.succeed(root.PutACLPolicy(ctx, reads("blog", "blog"), w))
		token, err := root.CreateACLToken(ctx, &api.ACLTokenRequest{Policies: []string{"blog"}})
		c.succeed(nil, err)
		withToken := local.with("X-Consul-Token", token.SecretID)
		c.succeed(nil, withToken.lists("api", "web"))
		c.succeed(nil, outside.with("Authorization", "Bearer "+token.SecretID).lists("web"))
		c.Eventually(time.Minute, func() error { return withToken.hasPorts("web", 8002) })
		time.Sleep(13 * time.Second) // out of step with the polls
		watch := withToken.watch("health/service/web")
		c.succeed(root.RevokeACLToken(ctx, token.AccessorID, w))
		if res := <-watch; res.took > 2*time.Second || res.body != "[]\n" {
			t.Errorf("after the token was revoked: %+v", res)
		}
		token, err = root.CreateACLToken(ctx, &api.ACLTokenRequest{Policies: []string{"blog"},
			ExpirationTTL: time.Minute})
		c.succeed(nil, err)
		if res := <-outside.with("X-Consul-Token",
			token.SecretID).watch("catalog/services"); res.took < 50*time.Second ||
			res.status != http.StatusForbidden {
			t.Errorf("when the token expires: %+v", res)
		}

		t.Log("the policy shows more namespaces, whose equal names stay apart")
		if p, _, err := root.ACLPolicy(ctx, auth.PolicyCatalog, api.QueryOptions{}); err != nil || p.BuiltIn ||
			p.Namespaces[0].Name != "default" {
			t.Errorf("the default policy: %+v, %v", p, err)
		}
		watch = local.watch("catalog/services")
		c.succeed(root.PutACLPolicy(ctx, reads(auth.PolicyCatalog, "*"), w))
		if res := <-watch; res.took > 2*time.Second {
			t.Errorf("after the policy was changed: %+v", res)
		}
		c.succeed(nil, local.hasPorts("web", 8001))
		c.succeed(nil, local.hasPorts("web.blog", 8002))
		if got := c.runService("blog", "web", 8002, "traefik.enable=true"); strings.Contains(fmt.Sprint(got),
			"catalog") {
			t.Errorf("warnings for a visible service: %q", got)
		}
		c.runService("default", "web", 8000)
		c.Eventually(time.Minute, func() error { return local.hasPorts("web", 8000) })
		c.succeed(nil, local.lists("api", "web", "web.shop", "web.blog"))
		c.succeed(root.DeleteACLPolicy(ctx, auth.PolicyCatalog, w))
		c.Eventually(5*time.Second, func() error { return local.lists("api", "web") })
	})
}

func querySRV(t *testing.T, from *simnet.Host, to *Node, name string) string {
	t.Helper()
	conn, err := from.Dial(t.Context(), to.Host.IP()+":8600")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	m, _, err := new(dns.Client).ExchangeWithConn(new(dns.Msg).SetQuestion(name, dns.TypeSRV), &dns.Conn{Conn: conn})
	if err != nil {
		t.Fatal(err)
	}
	return m.String()
}

// TestCatalogOfOpenCluster checks that the address rules also apply where the API accepts any token.
func TestCatalogOfOpenCluster(t *testing.T) {
	configure := func(i int, c *config.Config) {
		c.ConsulCatalog.Enabled = i < 2
		if i == 1 {
			c.ConsulCatalog.AllowCIDRs = []string{"10.0.9.0/24"}
		}
	}
	inBubble(t, Options{Servers: 1, Clients: 2, Config: configure}, func(t *testing.T, c *Cluster) {
		c.succeed(c.Nodes[0].API.PutNamespace(t.Context(), &state.Namespace{Name: "shop"}, api.WriteOptions{}))
		c.runService("shop", "web", 8001)
		time.Sleep(5 * time.Second)
		for i, want := range []int{http.StatusForbidden, http.StatusOK, 0} {
			client := catalogClient{from: c.admin, to: c.Nodes[i]}.with("X-Consul-Token", "anything")
			if res := client.get("catalog/services"); res.status != want || strings.Contains(res.body, "web") {
				t.Errorf("%s: got %+v, want status %d", c.Nodes[i].Name, res, want)
			}
		}
	})
}

func TestCatalogPortTaken(t *testing.T) {
	inBubble(t, Options{Servers: 1, Idle: true}, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		consul := serve(t, n, "8500")
		n.Start()
		c.WaitReady(30 * time.Second)
		reports := func(problem string, warnings int) func() error {
			return func() error {
				node, _, err := n.API.Node(t.Context(), n.ID(), api.QueryOptions{})
				c.succeed(nil, err)
				o, err := n.API.Overview(t.Context())
				c.succeed(nil, err)
				got := node.Attributes[state.AttrCatalogProblem]
				if got != problem || strings.Count(fmt.Sprint(o.Warnings), "consul_catalog") != warnings ||
					len(o.Problems) > 0 {
					return fmt.Errorf("problem %q, health %+v %+v", got, o.Problems, o.Warnings)
				}
				return nil
			}
		}
		c.Eventually(10*time.Second, reports("port 8500 is in use by another program", 1))

		t.Log("the program may restart without losing its port")
		consul.Close()
		time.Sleep(8 * time.Second)
		serve(t, n, "8500").Close()
		c.Eventually(30*time.Second, reports("", 0))
		c.succeed(nil, n.catalog().lists())

		t.Log("only a job in the default namespace may take the port")
		c.succeed(n.API.PutNamespace(t.Context(), &state.Namespace{Name: "shop"}, api.WriteOptions{}))
		res, err := n.API.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: withPort("shop", "dns", 50, 8600, n)},
			api.WriteOptions{Namespace: "shop"})
		if err != nil || !strings.Contains(fmt.Sprint(res.Warnings), "static port 8600") {
			t.Errorf("a job in another namespace: %+v, %v", res, err)
		}
		c.succeed(n.API.StopJob(t.Context(), "dns", true, api.WriteOptions{Namespace: "shop"}))
		job := Job("consul", 1)
		job.TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkHost,
			ReservedPorts: []state.Port{{Label: "http", Value: 8500}}}}
		c.succeed(nil, c.Run(n, job))
		c.WaitRunning(n, "consul", 1, 10*time.Second)
		serve(t, n, "8500").Close()
		c.Eventually(10*time.Second, reports("port 8500 is assigned to an allocation", 0))
		c.succeed(n.API.StopJob(t.Context(), "consul", true, api.WriteOptions{}))
		c.Eventually(time.Minute, reports("", 0))
	})
}
