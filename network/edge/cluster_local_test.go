package edge

import (
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

func TestNamesOfPods(t *testing.T) {
	table := testTable()
	add := func(name string, c state.NetCatalog, pods ...state.Endpoint) {
		c.OfPods = true
		table.Services = append(table.Services, state.NetService{Namespace: "k", Name: name, Catalog: &c,
			Number: 20 + len(table.Services) - len(testTable().Services), Endpoints: pods})
	}
	pod := func(name string, slot int) state.Endpoint {
		return state.Endpoint{Hostname: name, Node: 1, Slot: slot, Listen: 80, Port: 8080}
	}

	ports := []state.PodServicePort{{Name: "_http._tcp", Listen: 80}, {Name: "_dns._udp", Listen: 53}}
	add("all", state.NetCatalog{Ports: ports, Headless: true}, pod("", 20), pod("", 21))
	add("db", state.NetCatalog{Ports: ports, Unready: []state.Endpoint{pod("db-1", 22)}}, pod("db-0", 20))
	add("idle", state.NetCatalog{Ports: ports})
	add("bare", state.NetCatalog{Headless: true}, state.Endpoint{Node: 1, Slot: 23})
	add("app-pods", state.NetCatalog{}, state.Endpoint{Node: 1, Slot: 24})

	z, long := NewZone(table, false), strings.NewReplacer("@", "k.svc.cluster.local")
	for query, want := range map[string]string{
		"A db-0.db":            "NOERROR A:10.64.2.20",
		"A db-0.db.@":          "NOERROR A:10.64.2.20",
		"AAAA db-0.db.@":       "NOERROR",
		"A db-1.db.@":          "NXDOMAIN",
		"A pods.db.@":          "NOERROR A:10.64.2.20",
		"A 0.db.@":             "NOERROR A:10.64.2.20",
		"A 5.db.@":             "NXDOMAIN",
		"A 10-64-2-20.db.@":    "NXDOMAIN",
		"A 10-64-2-20.all.@":   "NOERROR A:10.64.2.20",
		"SRV _http._tcp.db":    "NOERROR SRV:0,100,80,db.@. A:10.127.0.21",
		"SRV _http._udp.db.@":  "NXDOMAIN",
		"SRV _dns._udp.idle.@": "NOERROR SRV:0,100,53,idle.@. A:10.127.0.22",
		"SRV bare.@":           "NOERROR",
		"SRV _http._tcp.all.@": "NOERROR SRV:0,50,8080,10-64-2-20.all.@. SRV:0,50,8080,10-64-2-21.all.@. " +
			"A:10.64.2.20 A:10.64.2.21",

		"PTR 22.0.127.10.in-addr.arpa": "NOERROR PTR:idle.@.",
		"PTR 20.2.64.10.in-addr.arpa":  "NOERROR PTR:db-0.db.@. PTR:10-64-2-20.all.@.",
		"PTR 22.2.64.10.in-addr.arpa":  "NXDOMAIN",
		"PTR 24.2.64.10.in-addr.arpa":  "NXDOMAIN",
		"PTR 2.0.127.10.in-addr.arpa":  "NOERROR PTR:web.prod.drover.internal.",

		"A 1-2-3-4.k.pod.cluster.local":     "NOERROR A:1.2.3.4",
		"A 1-2-3-4.prod.pod":                "NOERROR A:1.2.3.4",
		"MX 1-2-3-4.k.pod.cluster.local":    "NOERROR",
		"A 1-2-3.k.pod.cluster.local":       "forwarded",
		"A 1-2-3-4.other.pod.cluster.local": "forwarded",
		"A @":                               "NOERROR",
		"A k.pod.cluster.local":             "NOERROR",
		"A other.svc.cluster.local":         "forwarded",
		"TXT dns-version.cluster.local":     `NOERROR TXT:"1.1.0"`,
	} {
		qtype, name, _ := strings.Cut(long.Replace(query), " ")
		q := dns.Question{Name: name + ".", Qtype: dns.StringToType[qtype], Qclass: dns.ClassINET}
		if got, want := formatAnswer(z.Answer(q, "k")), long.Replace(want); got != want {
			t.Errorf("%s:\n got %s\nwant %s", query, got, want)
		}
	}
}

func TestUnknownKubernetesNameWithFailingResolver(t *testing.T) {
	resolver := newMockResolver(t, "127.0.0.77", func(name string) (int, []string) {
		switch label, _, _ := strings.Cut(name, "."); label {
		case "theirs":
			return dns.RcodeSuccess, []string{"A 192.0.2.1"}
		case "dropped":
			return -1, nil
		}
		return dns.RcodeServerFailure, nil
	})

	s := startServer(t, resolver.addr)
	for _, step := range []string{
		"example.com. SERVFAIL",
		"gone.prod.svc.cluster.local. NXDOMAIN",
		"dropped.prod.svc. NXDOMAIN",
		"theirs.prod.svc.cluster.local. NOERROR",
		"gone.prod.svc.cluster.local. SERVFAIL", // that cluster may have the name
	} {
		name, want, _ := strings.Cut(step, " ")
		if got := summarize(s.query(t, "udp", "", name, dns.TypeA, 0)); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
