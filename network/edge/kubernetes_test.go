package edge

import (
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

func TestKubernetesNames(t *testing.T) {
	details := []state.InstanceDetails{
		{PortLabel: "5432", Meta: map[string]string{state.MetaPortName: "sql"}, InSubdomain: true},
		{PortLabel: "admin"},
	}
	pods := []state.Endpoint{
		{Hostname: "db-0", Node: 1, Slot: 20, Listen: 80, Port: 5432},
		{Hostname: "db-0", Node: 1, Slot: 20, Listen: 81, Port: 5432},
		{Hostname: "db.v2", Node: 1, Slot: 21, Listen: 90, Port: 9000, Details: 1},
	}
	table := testTable()
	table.Services = append(table.Services,
		state.NetService{Namespace: "prod", Name: "api", Number: 7, Endpoints: pods,
			Catalog: &state.NetCatalog{Details: details}},
		state.NetService{Namespace: "prod", Name: "peers", Number: 8, Endpoints: pods, Catalog: &state.NetCatalog{
			Headless: true, Details: details, Unready: []state.Endpoint{{Hostname: "db-2", Node: 1, Slot: 22}}}},
		state.NetService{Namespace: "prod", Name: "empty", Number: 9, Catalog: &state.NetCatalog{Headless: true}})

	z := NewZone(table, false)
	check := func(query, from, want string) {
		t.Helper()
		qtype, name, _ := strings.Cut(query, " ")
		q := dns.Question{Name: name + ".", Qtype: dns.StringToType[qtype], Qclass: dns.ClassINET}
		if got := formatAnswer(z.Answer(q, from)); got != want {
			t.Errorf("%s from %s:\n got %s\nwant %s", query, from, got, want)
		}
	}

	const first = "NOERROR SRV:1,1,5432,db-0.peers.prod.svc.cluster.local."
	for _, suffix := range []string{"", ".prod", ".prod.svc", ".prod.svc.cluster.local", ".prod." + Domain} {
		for query, want := range map[string]string{
			"A web":               "NOERROR A:10.127.0.2",
			"A peers":             "NOERROR A:10.64.2.20 A:10.64.2.21",
			"A DB-0.peers":        "NOERROR A:10.64.2.20",
			"A db.v2.peers":       "NOERROR A:10.64.2.21",
			"A db-2.peers":        "NXDOMAIN",
			"A empty":             "NXDOMAIN",
			"AAAA web":            "NOERROR",
			"AAAA peers":          "NOERROR",
			"AAAA db-0.peers":     "NOERROR",
			"SRV _sql._tcp.peers": first + " A:10.64.2.20",
			"SRV peers": first + " SRV:1,1,9000,db.v2.peers.prod.svc.cluster.local." +
				" A:10.64.2.20 A:10.64.2.21",
		} {
			check(query+suffix, "prod", want)
		}
	}

	for query, want := range map[string]string{
		"A db-0.peers":                   "forwarded",
		"A other.prod.svc.cluster.local": "forwarded",
		"A peers.default.svc":            "forwarded",
		"A svc.cluster.local":            "NOERROR",
		"A db-0.api.prod.svc":            "NXDOMAIN",
		"A db-9.peers.prod.svc":          "NXDOMAIN",
		"SRV _other._tcp.peers.prod.svc": "NXDOMAIN",
		"SRV _admin._udp.api.prod.svc":   "NOERROR SRV:1,1,90,api.prod.svc.cluster.local. A:10.127.0.7",
		"PTR 20.2.64.10.in-addr.arpa":    "NOERROR PTR:db-0.peers.prod.svc.cluster.local.",
	} {
		check(query, "default", want)
	}
	check("A www.peers", "prod", "forwarded") // a service may be named like a top-level domain
}
