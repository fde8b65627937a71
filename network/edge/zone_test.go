package edge

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// testTable returns a table with two namespaces that both have a service web.
func testTable() *state.NetTable {
	pod := func(index, node, slot int) state.Endpoint {
		return state.Endpoint{Index: index, Node: node, Slot: slot, Listen: 80, Port: 8080}
	}
	return &state.NetTable{
		Range: netip.MustParsePrefix("10.64.0.0/10"),
		Nodes: []state.NetNode{{Number: 1, Name: "Alpha", HostIP: netip.MustParseAddr("192.0.2.1")},
			{Number: 3, HostIP: netip.MustParseAddr("2001:db8::3")}},
		Services: []state.NetService{
			{Namespace: "default", Name: "cache", Number: 4, Endpoints: []state.Endpoint{
				{Node: 1, Listen: 6379, Port: 20001}, {Index: 1, Node: 3, Listen: 6379, Port: 20002, Weight: 3}}},
			{Namespace: "default", Name: "idle", Number: 5},
			{Namespace: "default", Name: "web", Number: 1, Endpoints: []state.Endpoint{pod(0, 1, 2), pod(1, 3, 1)}},
			{Namespace: "prod", Name: "Web.v2", Number: 3},
			{Namespace: "prod", Name: "web", Number: 2, Endpoints: []state.Endpoint{pod(0, 3, 9)}},
			{Namespace: "default", Name: "db", Number: 6, Endpoints: []state.Endpoint{
				{Node: 1, Slot: 5, Listen: 5432, Port: 5432, Tags: "Primary\nv1.2"},
				{Index: 1, Node: 3, Slot: 6, Listen: 5432, Port: 5432, Tags: "replica"}}},
		},
	}
}

// formatAnswer formats an answer on one line.
func formatAnswer(a Answer, authoritative bool) string {
	if !authoritative {
		return "forwarded"
	}
	words := []string{dns.RcodeToString[a.Rcode]}
	for _, rr := range append(a.Records, a.Extra...) {
		h := rr.Header()
		value := strings.TrimPrefix(rr.String(), h.String())
		words = append(words, fmt.Sprintf("%s:%s", dns.TypeToString[h.Rrtype], strings.ReplaceAll(value, " ", ",")))
	}
	return strings.Join(words, " ")
}

func TestAnswer(t *testing.T) {
	for _, c := range []struct {
		qtype, name, from, want string
		direct                  bool
	}{
		{"A", "web.default.drover.internal.", "", "NOERROR A:10.127.0.1", false},
		{"A", "web.prod.drover.internal.", "default", "NOERROR A:10.127.0.2", false},
		{"A", "WEB.Prod.Drover.Internal.", "", "NOERROR A:10.127.0.2", false},
		{"A", "web.v2.prod.drover.internal.", "", "NOERROR A:10.127.0.3", false},
		{"A", "idle.default.drover.internal.", "", "NOERROR A:10.127.0.5", false}, // its address refuses connections

		// Names without the cluster's domain, from programs that ignore search domains
		{"A", "web.", "prod", "NOERROR A:10.127.0.2", false},
		{"A", "web.", "", "NOERROR A:10.127.0.1", false},
		{"A", "cache.", "prod", "forwarded", false},
		{"A", "web.prod.", "default", "NOERROR A:10.127.0.2", false},
		{"A", "0.web.prod.", "default", "NOERROR A:10.64.6.9", false},
		{"A", "1.web.", "default", "NOERROR A:10.64.6.1", false},
		{"A", "example.com.", "prod", "forwarded", false},
		{"A", ".", "prod", "forwarded", false},
		{"NS", "com.", "prod", "forwarded", false},

		// Consul's and Nomad's domains
		{"A", "web.service.consul.", "prod", "NOERROR A:10.127.0.2", false},
		{"A", "web.service.nomad.", "", "NOERROR A:10.127.0.1", false},
		{"A", "web.virtual.consul.", "", "NOERROR A:10.127.0.1", false},
		{"A", "cache.service.consul.", "prod", "NOERROR A:10.127.0.4", false},
		{"A", "web.service.consul.prod.drover.internal.", "", "NOERROR A:10.127.0.2", false},
		{"A", "vault.service.consul.", "prod", "forwarded", false}, // the machine's resolvers may forward to Consul
		{"SRV", "_web._tcp.service.consul.", "", "NOERROR SRV:1,1,80,web.default.drover.internal. A:10.127.0.1", false},

		// Consul's tags and nodes
		{"A", "primary.db.service.consul.", "prod", "NOERROR A:10.64.2.5", false},
		{"A", "v1.2.db.service.consul.", "", "NOERROR A:10.64.2.5", false},
		{"A", "replica.db.service.consul.default.drover.internal.", "", "NOERROR A:10.64.6.6", false},
		{"A", "gone.db.service.consul.", "", "NOERROR", false},
		{"A", "primary.db.", "", "forwarded", false},
		{"A", "primary.vault.service.consul.", "", "forwarded", false},
		{"SRV", "_db._tcp.service.consul.", "", "NOERROR SRV:1,1,5432,db.default.drover.internal. A:10.127.0.6", false},
		{"SRV", "_db._primary.service.consul.", "",
			"NOERROR SRV:1,1,5432,10-64-2-5.db.default.drover.internal. A:10.64.2.5", false},
		{"A", "web.service.dc1.consul.", "prod", "NOERROR A:10.127.0.2", false},
		{"A", "primary.db.service.home.consul.", "", "NOERROR A:10.64.2.5", false},
		{"A", "vault.service.dc1.consul.", "", "forwarded", false},
		{"A", "alpha.node.consul.", "", "NOERROR A:192.0.2.1", false},
		{"A", "alpha.node.dc1.consul.", "", "NOERROR A:192.0.2.1", false},
		{"TXT", "alpha.node.consul.", "", "NOERROR", false},
		{"A", "n1.node.consul.", "", "NXDOMAIN", false},

		// Pods
		{"A", "pods.web.default.drover.internal.", "", "NOERROR A:10.64.2.2 A:10.64.6.1", false},
		{"A", "pods.web.service.consul.", "prod", "NOERROR A:10.64.6.9", false},
		{"A", "pods.idle.default.drover.internal.", "", "NOERROR", false},
		{"A", "1.web.default.drover.internal.", "", "NOERROR A:10.64.6.1", false},
		{"A", "10-64-6-1.web.default.drover.internal.", "", "NOERROR A:10.64.6.1", false},
		{"A", "10-64-6-2.web.default.drover.internal.", "", "NXDOMAIN", false},
		{"A", "7.web.default.drover.internal.", "", "NXDOMAIN", false},
		{"A", "01.web.default.drover.internal.", "", "NXDOMAIN", false},
		{"A", "pods.cache.default.drover.internal.", "", "NOERROR A:192.0.2.1", false},
		{"AAAA", "pods.cache.default.drover.internal.", "", "NOERROR AAAA:2001:db8::3", false},

		// SRV records
		{"SRV", "web.default.drover.internal.", "",
			"NOERROR SRV:1,1,80,web.default.drover.internal. A:10.127.0.1", false},
		{"SRV", "_web._tcp.prod.drover.internal.", "",
			"NOERROR SRV:1,1,80,web.prod.drover.internal. A:10.127.0.2", false},
		{"SRV", "pods.web.prod.drover.internal.", "",
			"NOERROR SRV:1,1,8080,10-64-6-9.web.prod.drover.internal. A:10.64.6.9", false},
		{"SRV", "idle.default.drover.internal.", "", "NOERROR", false},

		// The name exists but has no such record. This must not be NXDOMAIN, or musl would give up on the name.
		{"AAAA", "web.default.drover.internal.", "", "NOERROR", false},
		{"HTTPS", "web.default.drover.internal.", "", "NOERROR", false},
		{"A", "prod.drover.internal.", "", "NOERROR", false},
		{"A", "drover.internal.", "", "NOERROR", false},
		{"A", "nobody.drover.internal.", "", "NXDOMAIN", false},
		{"A", "db.prod.drover.internal.", "", "NXDOMAIN", false},
		{"AAAA", "db.prod.drover.internal.", "", "NXDOMAIN", false},
		{"A", "web.prod.default.drover.internal.", "", "NXDOMAIN", false}, // tried while walking the search domains
		{"A", "example.com.default.drover.internal.", "", "NXDOMAIN", false},

		// Reverse lookups
		{"PTR", "2.0.127.10.in-addr.arpa.", "", "NOERROR PTR:web.prod.drover.internal.", false},
		{"PTR", "9.6.64.10.in-addr.arpa.", "", "NOERROR PTR:0.web.prod.drover.internal.", false},
		{"A", "9.6.64.10.in-addr.arpa.", "", "NOERROR", false},
		{"PTR", "77.6.64.10.in-addr.arpa.", "", "NXDOMAIN", false},
		{"PTR", "1.2.0.192.in-addr.arpa.", "", "forwarded", false},

		// Without a pod network, names resolve to the nodes' addresses, and only SRV records have the ports
		{"A", "cache.default.drover.internal.", "", "NOERROR A:192.0.2.1", true},
		{"SRV", "cache.default.drover.internal.", "", "NOERROR SRV:1,1,20001,192-0-2-1.cache.default.drover.internal." +
			" SRV:1,3,20002,2001-db8--3.cache.default.drover.internal. A:192.0.2.1 AAAA:2001:db8::3", true},
		{"AAAA", "2001-db8--3.cache.default.drover.internal.", "", "NOERROR AAAA:2001:db8::3", true},
		{"A", "web.default.drover.internal.", "", "NOERROR", true},
	} {
		z := NewZone(testTable(), c.direct)
		q := dns.Question{Name: c.name, Qtype: dns.StringToType[c.qtype], Qclass: dns.ClassINET}
		if got := formatAnswer(z.Answer(q, c.from)); got != c.want {
			t.Errorf("%s %s from %q (direct: %t):\n got %s\nwant %s", c.qtype, c.name, c.from, c.direct, got, c.want)
		}
	}
}

// TestOrderedMembersResolveBeforeTheyAreReady checks that only ordered groups have names for unready allocations.
func TestOrderedMembersResolveBeforeTheyAreReady(t *testing.T) {
	table := testTable()
	table.Services[2].Catalog = &state.NetCatalog{
		Details: []state.InstanceDetails{{}, {Ordered: true}},
		Unready: []state.Endpoint{{Index: 2, Node: 1, Slot: 7, Details: 1}, {Index: 3, Node: 1, Slot: 8}},
	}
	z := NewZone(table, false)
	for _, c := range []struct {
		qtype      uint16
		name, want string
	}{
		{dns.TypeA, "2.web.", "NOERROR A:10.64.2.7"},
		{dns.TypeA, "3.web.default.drover.internal.", "NXDOMAIN"},
		{dns.TypeA, "pods.web.", "NOERROR A:10.64.2.2 A:10.64.6.1"},
		{dns.TypePTR, "7.2.64.10.in-addr.arpa.", "NOERROR PTR:2.web.default.drover.internal."},
	} {
		q := dns.Question{Name: c.name, Qtype: c.qtype, Qclass: dns.ClassINET}
		if got := formatAnswer(z.Answer(q, "default")); got != c.want {
			t.Errorf("%s = %s, want %s", c.name, got, c.want)
		}
	}
}
