package edge

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

func TestReplicaNames(t *testing.T) {
	table := testTable()
	table.Services[0].Aliases = []state.NetAliases{
		{Job: "a", Names: []string{"db", "my-db"}, Replicas: []state.NetReplica{
			{Number: 100, Pods: []state.NetPod{{Node: 1, Slot: 10}, {Node: 1, Slot: 11}}},
			{Index: 1, Number: 101, Pods: []state.NetPod{{Node: 1, Slot: 12}}, Hostnames: []string{"0a1b"}},
		}},
		{Job: "b", Names: []string{"db"}, Replicas: []state.NetReplica{{Number: 200}}},
		{Job: "system", Names: []string{"db"}, Replicas: []state.NetReplica{{Number: 201, PerNode: true,
			Pods: []state.NetPod{{Node: 1, Slot: 20}, {Node: 1, Slot: 21}}, Hostnames: []string{"db", "2c3d"}}}},
	}

	z := NewZone(table, false)
	for _, c := range []struct{ from, job, name, want string }{
		{"10.64.2.1", "a", "db.", "NOERROR A:10.127.0.100 A:10.127.0.101"},
		{"10.64.2.11", "a", "db.", "NOERROR A:10.64.2.11 A:10.127.0.101"},
		{"10.64.2.1", "a", "a-my-db-2.", "NOERROR A:10.127.0.101"},
		{"10.64.2.12", "a", "a-db-2.", "NOERROR A:10.64.2.12"},
		{"10.64.2.1", "a", "a-db-3.", "forwarded"},
		{"10.64.2.1", "a", "a-db-0.", "forwarded"},
		{"10.64.2.1", "a", "a-db-2.a_default.", "NOERROR A:10.127.0.101"},
		{"10.64.2.1", "a", "0a1b.", "NOERROR A:10.127.0.101"},
		{"10.64.2.1", "b", "0a1b.", "forwarded"},
		{"10.64.2.1", "system", "2c3d.", "NOERROR A:10.64.2.21"},
		{"10.64.2.1", "system", "db.", "NOERROR A:10.127.0.201"},
		{"10.64.2.1", "b", "db.", "NOERROR A:10.127.0.200"},
		{"10.64.2.1", "b", "a-db-1.", "forwarded"},
	} {
		q := dns.Question{Name: c.name, Qtype: dns.TypeA}
		if got := formatAnswer(z.answerAlias(q, netip.MustParseAddr(c.from), "default", c.job)); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestStoppingMemberKeepsItsName(t *testing.T) {
	table := testTable()
	table.Services = append(table.Services, state.NetService{
		Namespace: "prod", Name: "peers", Number: 8, Endpoints: []state.Endpoint{{Hostname: "db-0", Node: 1, Slot: 20}},
		Catalog: &state.NetCatalog{Headless: true, Stopping: []state.Endpoint{
			{Hostname: "db-0", Node: 1, Slot: 10}, {Hostname: "db-1", Index: 1, Node: 1, Slot: 11},
		}},
	})

	z := NewZone(table, false)
	for name, want := range map[string]string{
		"peers.": "10.64.2.20", "db-0.peers.": "10.64.2.20", "db-1.peers.": "10.64.2.11", "1.peers.": "10.64.2.11",
	} {
		if got := formatAnswer(z.Answer(dns.Question{Name: name, Qtype: dns.TypeA}, "prod")); got != "NOERROR A:"+want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
