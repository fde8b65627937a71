package consul

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

func instance(id, node, address string, port int, tags ...string) api.CatalogInstance {
	return api.CatalogInstance{ID: id, NodeID: node, Address: address, Port: port, Tags: tags, Ready: true,
		Weights: state.ServiceWeights{Passing: 1, Warning: 1}}
}

func testUpdate() *api.CatalogUpdate {
	failing := instance("web-2", "id2", "10.0.0.2", 20002, "v2")
	failing.Ready, failing.Meta = false, map[string]string{"team": "a"}
	var many []api.CatalogInstance
	for i := range 300 {
		many = append(many, instance(fmt.Sprint(i), "id1", fmt.Sprintf("10.1.%d.%d", i/250, i%250), 80))
	}
	u := &api.CatalogUpdate{Index: 7, Namespaces: []string{"default"},
		Nodes: []api.CatalogNode{
			{Hash: 101, ID: "id1", Name: "n1", Datacenter: "dc1", Address: "10.0.0.1", HTTPAddr: "10.0.0.1:4646",
				Server: true, Client: true, Meta: map[string]string{"rack": "r1"}},
			{Hash: 102, ID: "id2", Name: "n2.lan", Datacenter: "dc2", Address: "10.0.0.2", HTTPAddr: "10.0.0.2:4646",
				Client: true, OtherAddresses: []string{"192.168.0.2"}},
		},
		Services: []api.CatalogService{
			{Namespace: "default", Name: "web", CreateIndex: 5, Instances: []api.CatalogInstance{
				instance("web-0", "id1", "10.0.0.1", 20000, "v1", "a.b"),
				instance("web-1", "id2", "10.0.0.2", 20001, "v2"), failing}},
			{Namespace: "default", Name: "idle"},
			{Namespace: "default", Name: "many", Instances: many},
			{Namespace: "default", Name: "ext", Instances: []api.CatalogInstance{instance("e", "id1", "db.example",
				1)}},
			{Namespace: "shop", Name: "web", Instances: []api.CatalogInstance{instance("s", "id1", "fd00::1", 9)}},
			{Namespace: "shop", Name: "consul", Instances: []api.CatalogInstance{instance("c", "id1", "10.9.9.9", 9)}},
		}}
	for i := range u.Services {
		u.Services[i].Hash = uint64(i + 1)
	}
	return u
}

// pod is the address of an allocation in the namespace shop.
const pod = "10.64.2.1"

// testServer returns a Server that receives testUpdate.
func testServer(t testing.TB) *Server {
	u := testUpdate()
	s := New(Config{Self: u.Nodes[0], Port: 8500, Used: func() {}, Logger: hclog.NewNullLogger(),
		Panics: panics.NewRecorder(hclog.NewNullLogger().Error),
		Poll: func(ctx context.Context, req *api.CatalogRequest) (*api.CatalogUpdate, error) {
			if req.Index > 0 {
				<-ctx.Done()
			}
			return u, ctx.Err()
		},
		ResolveToken: func(_ context.Context, token string) (*api.CatalogGrant, error) {
			return &api.CatalogGrant{Namespaces: map[string][]string{"secret": {"shop"}}[token]}, nil
		},
		JobAt: func(addr netip.Addr) *state.Job {
			return map[string]*state.Job{pod: {Namespace: "shop", CreateIndex: 7}}[addr.String()]
		},
		AllowedSources: func() []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")} },
		Leader:         func() string { return "10.0.0.1:4647" },
	})
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	s.start()
	wg.Go(func() { _ = s.Run(t.Context()) })
	<-s.synced
	return s
}

func send(s *Server, method, from, path string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, "/v1/"+path, nil)
	r.RemoteAddr = netip.AddrPortFrom(netip.MustParseAddr(from), 1234).String()
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

func TestResponses(t *testing.T) {
	s := testServer(t)
	filter := func(text string) string { return "?filter=" + url.QueryEscape(text) }
	for _, c := range []struct {
		path          string
		status        int
		want, without string
	}{
		{"agent/self", 200, `"Datacenter":"dc1"`, ""},
		{"catalog/services?dc=x&stale&cached", 200, `{"consul":[],"ext":[],"many":[],"nomad":["http"],` +
			`"nomad-client":["http"],"web":["a.b","v1","v2"]}`, ""},
		{"catalog/services?node-meta=rack:r1", 200, `"web":["a.b","v1"]`, ""},
		{"catalog/services" + filter(`"v2" in ServiceTags`), 200, `{"web":["v2"]}`, ""},
		{"catalog/services" + filter(`ServiceMeta.team == "a"`), 200, `{"web":["v2"]}`, ""},
		{"catalog/service/web?tag=v1", 200, `"ServiceAddress":"10.0.0.1","ServicePort":20000,` +
			`"ServiceMeta":{"external-source":"nomad"}`, "20001"},
		{"catalog/service/nomad", 200, `"ServicePort":4646`, "n2"},
		{"catalog/service/consul", 200, `"ServiceAddress":"10.0.0.1","ServicePort":8500`, ""},
		{"catalog/nodes" + filter(`Datacenter == "dc2"`), 200, `"Node":"n2.lan"`, "n1"},
		{"catalog/datacenters", 200, `["dc1"]`, ""},
		{"health/service/WEB?tag=", 200, `"Status":"critical"`, ""},
		{"health/service/web?passing=1&tag=V2", 200, `"Port":20001`, "critical"},
		{"health/service/web?tag=v1&tag=v2", 200, "[]\n", "Port"},
		{"health/service/web" + filter(`Node.Meta.rack == "r1"`), 200, "20000", "20001"},
		{"health/service/web" + filter(`Checks is not empty and Service.Port == 20001`), 200, "20001", "20000"},
		{"health/service/unknown", 200, "[]\n", "Port"},
		{"health/state/critical", 200, `"CheckID":"service:web-2"`, "passing"},
		{"health/service/web" + filter(`Checks.Status == passing`), 200, "20000", "critical"},
		{"health/service/web" + filter(`not (Checks["Status"] != "critical")`), 200, "20002", "passing"},
		{"health/service/web" + filter(`v1 in Checks.ServiceTags and Checks.0.Type == ttl`), 200, "20000", "20001"},
		{"health/service/web" + filter(`any Checks as c { c.Status == passing }`), 200, "20000", "critical"},
		{"health/service/unknown" + filter(`Checks.Staus == passing`), 400, "Staus", ""},
		{"health/checks/web", 200, `"ServiceName":"web","ServiceTags":["v1","a.b"]`, "nomad"},
		{"health/node/n2.lan", 200, "web-1", "web-0"},
		{"health/connect/web", 200, "[]\n", "Port"},
		{"status/leader", 200, `"10.0.0.1:4647"`, ""},
		{"kv/fabio/config?recurse", 404, "", "\n"},
		{"acl/tokens", 404, "does not serve", ""},
		{"catalog/services?index=x", 400, `invalid parameter index="x"`, ""},
		{"catalog/services?wait=-1s", 400, "a duration", ""},
		{"health/service/web?passing=maybe", 400, "true or false", ""},
		{"health/service/unknown" + filter(`Servce.Port == 1`), 400, "Servce", ""},
		{"health/service/web" + filter(`Service.Port ==`), 400, "invalid filter", ""},
		{"catalog/services" + filter(strings.Repeat("any ServiceTags as t {", 3)+`t == "x"}}}`), 400, "nests", ""},
	} {
		w := send(s, http.MethodGet, "127.0.0.1", c.path)
		if body := w.Body.String(); w.Code != c.status || !strings.Contains(body, c.want) ||
			c.without != "" && strings.Contains(body, c.without) {
			t.Errorf("%s: got %d %.600s, want %d with %q and without %q", c.path, w.Code, body, c.status, c.want,
				c.without)
		}
	}
	h := send(s, http.MethodGet, "127.0.0.1", "health/service/web").Header()
	if got := h.Get("X-Consul-Index") + h.Get("X-Consul-KnownLeader") + h.Get("X-Consul-LastContact"); got != "7true0" {
		t.Errorf("headers: %v", h)
	}
	if w := send(s, http.MethodPut, "127.0.0.1", "agent/service/register"); w.Code != http.StatusForbidden {
		t.Errorf("a write: got %d", w.Code)
	}
}

func TestSources(t *testing.T) {
	s := testServer(t)
	const policy = "consul ext many nomad nomad-client web"
	const both = "consul consul.shop ext many nomad nomad-client web web.shop"
	for _, c := range []struct {
		from   string
		header []string
		want   string // "" for status 403
	}{
		{"127.0.0.1", nil, policy}, {"::1", nil, policy}, {"::ffff:10.0.0.2", nil, policy},
		{"192.168.0.2", nil, policy}, {pod, nil, both}, {"10.64.2.2", nil, ""}, {"10.0.0.3", nil, ""},
		{"127.0.0.1", []string{"X-Consul-Token", "stale"}, policy},
		{"127.0.0.1", []string{"X-Consul-Token", "secret"}, both},
		{"127.0.0.1", []string{"X-Forwarded-For", ""}, ""}, {pod, []string{"Forwarded", "for=x"}, ""},
		{"192.0.2.7", []string{"X-Forwarded-For", "10.9.9.9"}, policy},
		{"10.0.0.3", []string{"X-Consul-Token", "stale"}, ""},
		{"10.0.0.3", []string{"Authorization", "Bearer secret"}, "consul consul.shop nomad nomad-client web"},
	} {
		w := send(s, http.MethodGet, c.from, "catalog/services", c.header...)
		var services map[string]any
		var names []string
		if w.Code != http.StatusForbidden && json.Unmarshal(w.Body.Bytes(), &services) != nil {
			t.Errorf("from %s with %q: %d %s", c.from, c.header, w.Code, w.Body)
		}
		for name := range services {
			names = append(names, name)
		}
		slices.Sort(names)
		if strings.Join(names, " ") != c.want {
			t.Errorf("from %s with %q: got %v, want %q", c.from, c.header, names, c.want)
		}
	}
}

// TestIndexes checks which queries each kind of update wakes.
func TestIndexes(t *testing.T) {
	cfg := &Config{}
	base := (*snapshot)(nil).with(testUpdate(), cfg)
	indexes := func(s *snapshot) [3]uint64 {
		v := &view{snapshot: s, namespaces: [][]string{s.source.Namespaces}}
		return [3]uint64{v.indexOf("web"), v.indexOfAll(true), v.indexOfAll(false)}
	}
	moved, node := testUpdate().Services[0], testUpdate().Nodes[1]
	moved.Hash, moved.Instances[0].Port = 50, 1
	node.Hash, node.Name = 51, "renamed"
	for name, c := range map[string]struct {
		u    api.CatalogUpdate
		want [3]uint64
	}{
		"nothing": {api.CatalogUpdate{Index: 9}, [3]uint64{7, 7, 7}},
		"port": {api.CatalogUpdate{Index: 9, Removed: []uint64{1}, Services: []api.CatalogService{moved}},
			[3]uint64{9, 7, 9}},
		"node": {api.CatalogUpdate{Index: 9, Removed: []uint64{102}, Nodes: []api.CatalogNode{node}},
			[3]uint64{9, 7, 9}},
		"removal":        {api.CatalogUpdate{Index: 9, Removed: []uint64{1}}, [3]uint64{9, 9, 9}},
		"other service":  {api.CatalogUpdate{Index: 9, Removed: []uint64{4}}, [3]uint64{7, 9, 9}},
		"hidden service": {api.CatalogUpdate{Index: 9, Removed: []uint64{5}}, [3]uint64{7, 7, 7}},
		"restore":        {api.CatalogUpdate{Index: 3, Removed: []uint64{1}}, [3]uint64{8, 8, 8}},
	} {
		c.u.Namespaces = []string{"default"}
		if got := indexes(base.with(&c.u, cfg)); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestPlaceholderCertificate(t *testing.T) {
	var leaf struct{ CertPEM, PrivateKeyPEM string }
	w := send(testServer(t), http.MethodGet, "127.0.0.1", "agent/connect/ca/leaf/traefik")
	if err := json.Unmarshal(w.Body.Bytes(), &leaf); err != nil {
		t.Fatal(err)
	}
	if pair, err := tls.X509KeyPair([]byte(leaf.CertPEM), []byte(leaf.PrivateKeyPEM)); err != nil || pair.Leaf.IsCA {
		t.Errorf("got %+v, %v; want a key pair that cannot sign certificates", pair.Leaf, err)
	}
}

func TestDNS(t *testing.T) {
	s := testServer(t)
	const local = "127.0.0.1"
	for _, c := range [][4]string{ // source, type, name, result
		{local, "A", "Web.service.consul", "NOERROR 10.0.0.1, 10.0.0.2"},
		{local, "A", "v2.web.service.dc7.consul", "NOERROR 10.0.0.2"},
		{local, "A", "a.b.web.service.consul", "NOERROR 10.0.0.1"},
		{local, "AAAA", "web.service.consul", "NOERROR "},
		{local, "SRV", "_web._tcp.service.consul",
			"NOERROR 1 1 20000 0a000001.addr.dc1.consul., 1 1 20001 0a000002.addr.dc1.consul., 10.0.0.1, 10.0.0.2"},
		{local, "SRV", "_web._v1.service.consul", "NOERROR 1 1 20000 0a000001.addr.dc1.consul., 10.0.0.1"},
		{local, "A", "0a000002.addr.dc1.consul", "NOERROR 10.0.0.2"},
		{local, "A", "0a000002zz.addr.consul", "NXDOMAIN "},
		{local, "A", "n2.lan.node.consul", "NOERROR 10.0.0.2"},
		{local, "A", "consul.service.consul", "NOERROR 10.0.0.1"},
		{local, "A", "http.nomad.service.consul", "NOERROR 10.0.0.1"},
		{local, "A", "ext.service.consul", "NOERROR db.example."},
		{local, "A", "idle.service.consul", "NOERROR "},
		{local, "A", "service.consul", "NOERROR "},
		{local, "A", "web.shop.service.consul", "NXDOMAIN "},
		{pod, "AAAA", "web.shop.service.consul", "NOERROR fd00::1"},
		{local, "A", "example.com", "REFUSED "},
		{local, "AXFR", "consul", "REFUSED "},
		{"10.0.0.3", "A", "web.service.consul", "REFUSED "},
	} {
		m := s.resolve(new(dns.Msg).SetQuestion(c[2]+".", dns.StringToType[c[1]]), netip.MustParseAddr(c[0]))
		var data []string
		for _, rr := range slices.Concat(m.Answer, m.Extra) {
			data = append(data, strings.TrimPrefix(rr.String(), rr.Header().String()))
		}
		slices.Sort(data)
		if got := dns.RcodeToString[m.Rcode] + " " + strings.Join(data, ", "); got != c[3] {
			t.Errorf("%v: got %q", c, got)
		}
	}
	m := s.resolve(new(dns.Msg).SetQuestion("many.service.consul.", dns.TypeSRV), netip.MustParseAddr(local))
	truncate(m, dns.MinMsgSize)
	if wire, err := m.Pack(); err != nil || len(wire) > dns.MinMsgSize || !m.Truncated || len(m.Answer) < 4 ||
		len(m.Extra) != len(m.Answer) {
		t.Errorf("a truncated response of %d bytes: %v\n%s", len(wire), err, m)
	}
}

// FuzzRequests checks that no path, query or DNS name causes a panic or shows a hidden namespace.
func FuzzRequests(f *testing.F) {
	f.Add("health/service/web.shop", "tag=&passing&filter=Service.Port==9", "_web.shop._tcp.service.dc1.consul.")
	f.Add("catalog/services", "node-meta=:&filter=ServiceTags+matches+%22(%22", "addr.addr.consul.")
	s := testServer(f)
	f.Fuzz(func(t *testing.T, path, query, name string) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // ends a blocking query
		r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
		r.RemoteAddr, r.URL.Path, r.URL.RawQuery = "127.0.0.1:1", "/v1/"+path, query
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		m := s.resolve(new(dns.Msg).SetQuestion(name, dns.TypeSRV), netip.IPv6Loopback())
		truncate(m, dns.MinMsgSize)
		if !strings.Contains(query, "secret") && strings.Contains(w.Body.String(), `Address":"fd00::1`) ||
			strings.Contains(fmt.Sprint(m.Extra), "fd00::1") {
			t.Errorf("namespace shop is visible: %s\n%s", w.Body, m)
		}
	})
}
