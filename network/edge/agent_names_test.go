package edge

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

func TestAgentNames(t *testing.T) {
	sent := View{Agent: Agent{Addr: netip.MustParseAddr("10.0.0.7"), APIPort: 4646, CatalogPort: 8500}}
	agent := View{}.apply(diff(View{}, sent)).snapshot(nil).agent
	for name, port := range map[string]string{
		"consul.service.consul.": " 8500 ", "Consul.service.dc1.consul.": " 8500 ", "nomad.service.consul.": " 4646 ",
		"_nomad._http.service.consul.": " 4646 ", "web.service.consul.": "", "consul.": "",
	} {
		a, found := agent.answer(dns.Question{Name: name, Qtype: dns.TypeA})
		srv, _ := agent.answer(dns.Question{Name: name, Qtype: dns.TypeSRV})
		if found != (port != "") || found != strings.Contains(fmt.Sprint(a.Records), "\t10.0.0.7") ||
			!strings.Contains(fmt.Sprint(srv.Records), port) {
			t.Errorf("%s: got %v and %v, want the port %q", name, a, srv, port)
		}
		if _, found := (Agent{}).answer(dns.Question{Name: name, Qtype: dns.TypeA}); found {
			t.Errorf("%s is not forwarded while the catalog is off", name)
		}
	}
}
