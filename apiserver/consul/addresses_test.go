package consul

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// siteTable returns the table of the first node of testUpdate, whose pods are those of the service "many".
func siteTable(secondSite string, unroutable bool) *state.NetTable {
	return &state.NetTable{Range: netip.MustParsePrefix("10.0.0.0/10"), Self: 128, Unroutable: unroutable,
		Nodes: []state.NetNode{
			{Number: 128, ID: "id1", HostIP: netip.MustParseAddr("10.0.0.1"), MTU: 1420, Site: "cloud"},
			{Number: 129, ID: "id2", HostIP: netip.MustParseAddr("10.0.0.2"), MTU: 1420, Site: secondSite},
		}}
}

func TestAddressesAreRoutableFromTheNode(t *testing.T) {
	const local, external = "127.0.0.1", "192.0.2.9"
	s := testServer(t)
	for _, c := range []struct {
		table               *state.NetTable
		from, service, want string
	}{
		{nil, local, "web", "10.0.0.1 10.0.0.2"},
		{siteTable("cloud", false), local, "web", "10.0.0.1 10.0.0.2"},
		{siteTable("home", false), local, "web", "10.0.0.1 10.1.2.0"},
		{siteTable("home", false), pod, "web", "10.0.0.1 10.1.2.0"},
		{siteTable("home", false), external, "web", "10.0.0.1 10.0.0.2"},
		{siteTable("home", false), local, "nomad-client", "10.0.0.1 10.0.0.2"},
		{siteTable("home", true), local, "web", "10.0.0.1"},
		{siteTable("home", true), "10.0.0.2", "web", "10.0.0.1 10.0.0.2"},
		{siteTable("cloud", true), local, "web", "10.0.0.1 10.0.0.2"},
		{siteTable("cloud", true), local, "many", ""},
	} {
		s.cfg.ServiceTable = func() *state.NetTable { return c.table }

		var entries []serviceEntry
		body := send(s, http.MethodGet, c.from, "health/service/"+c.service+"?passing").Body
		if err := json.NewDecoder(body).Decode(&entries); err != nil {
			t.Fatal(err)
		}
		var listed, resolved []string
		for _, e := range entries {
			listed = append(listed, e.Service.Address)
		}

		query := new(dns.Msg).SetQuestion(c.service+".service.consul.", dns.TypeA)
		for _, rr := range s.resolve(query, netip.MustParseAddr(c.from)).Answer {
			resolved = append(resolved, rr.(*dns.A).A.String())
		}
		slices.Sort(resolved)

		if strings.Join(listed, " ") != c.want || !slices.Equal(listed, resolved) {
			t.Errorf("%s from %s: HTTP lists %v and DNS %v, want %s", c.service, c.from, listed, resolved, c.want)
		}
	}
}

func TestIndexFollowsAddresses(t *testing.T) {
	s := testServer(t)
	var got []string
	for _, table := range []*state.NetTable{
		siteTable("cloud", false), siteTable("home", false), siteTable("home", false), siteTable("home", true),
	} {
		s.cfg.ServiceTable = func() *state.NetTable { return table }
		got = append(got, send(s, http.MethodGet, "127.0.0.1", "health/service/web").Header().Get("X-Consul-Index"))
	}

	if want := []string{"7", "8", "8", "9"}; !slices.Equal(got, want) {
		t.Errorf("got the indexes %v, want %v", got, want)
	}
}
