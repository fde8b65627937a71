package edge

import (
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// zoneWith returns the zone that an edge has after it has received one headless service with the member api.
func zoneWith(namespace, service string, untrusted ...string) *Zone {
	table := testTable()
	table.Isolation = &state.NetIsolation{Untrusted: untrusted}
	table.Services = append(table.Services, state.NetService{
		Namespace: namespace, Name: service, Number: 9, Catalog: &state.NetCatalog{Headless: true},
		Endpoints: []state.Endpoint{{Node: 1, Slot: 9, Port: 80, Hostname: "api"}},
	})
	return View{}.apply(diff(View{}, View{Table: table})).snapshot(nil).zone
}

// resolves reports whether a name has an address, as it is or in a search domain of a namespace.
func resolves(z *Zone, name, client, namespace string) bool {
	_, domains, _ := strings.Cut(ResolvConf("", namespace), "search ")
	return slices.ContainsFunc(append(strings.Fields(domains), ""), func(domain string) bool {
		a, _ := z.Answer(dns.Question{Name: dns.Fqdn(name + "." + domain), Qtype: dns.TypeA}, client)
		return len(a.Records) > 0
	})
}

func TestUntrustedNamespaceCannotTakePublicNames(t *testing.T) {
	for _, c := range []struct{ namespace, service, names string }{
		{"shop", "example", "example.shop API.Example.Shop pods.example.shop 0.example.shop _example._tcp.shop"},
		{"COM", "example", "example.com"},
		{"com", "www.example", "www.example.com"},
		{"example.com", "www", "www.example.com"},
		{"xn--p1ai", "example", "example.xn--p1ai"},
		{"internal", "cloud", "api.cloud.internal"},
		{"com.prod", "example", "example.com"},
		{"PROD", "com", "api.com"},
	} {
		trusted, untrusted := zoneWith(c.namespace, c.service), zoneWith(c.namespace, c.service, c.namespace)
		for name := range strings.FieldsSeq(c.names) {
			for _, client := range []string{"prod", ""} {
				if !resolves(trusted, name, client, "prod") || resolves(untrusted, name, client, "prod") {
					t.Errorf("%s must resolve for %q only if %s is trusted", name, client, c.namespace)
				}
			}
		}
	}
}

func TestNamesOfUntrustedNamespace(t *testing.T) {
	const found = "NOERROR A:10.64.2.9"
	for _, c := range []struct{ namespace, name, client, want string }{
		{"shop", "app.shop", "prod", "forwarded"},
		{"shop", "app.shop", "shop", found},
		{"Shop", "app.shop." + shortDomain, "Shop", found},
		{"shop", "api.app.shop.drover.internal", "prod", found},
		{"shop", "api.app.shop.drover.internal", "", found},
		{"shop", "app.shop.svc", "prod", found},
		{"shop", "app.shop.svc.cluster.local", "", found},
		{"staging", "app.staging", "prod", found},
		{"staging", "app.staging." + shortDomain, "", found},
		{"short-names", "api.app." + shortDomain, "prod", "NXDOMAIN"},
		{"default", "api.app", "", "forwarded"},
		{"default", "api.app", "default", found},
		{"default", "app", "", found},
		{"default", "app.service.consul", "prod", found},
	} {
		z := zoneWith(c.namespace, "app", c.namespace)
		if got := formatAnswer(z.Answer(dns.Question{Name: c.name + ".", Qtype: dns.TypeA}, c.client)); got != c.want {
			t.Errorf("%s from %q: got %s, want %s", c.name, c.client, got, c.want)
		}
	}
}

func TestExplainSuggestsLongNames(t *testing.T) {
	var got []string
	for _, m := range zoneWith("shop", "db", "shop").Explain("db.shop.svc", "prod") {
		got = append(got, m.Name)
	}

	const long = "db.shop.drover.internal"
	if want := []string{"db.shop.svc", long, "pods." + long, "0." + long, "api." + long}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNewerNamespaceCannotTakeNamesOfAnother(t *testing.T) {
	for _, c := range []struct{ namespace, service, name, client, want string }{
		{"BANK", "db", "db.bank." + Domain, "shop", "bank"},
		{"BANK", "db", "db.bank.svc", "", "bank"},
		{"BANK", "db", "db", "bank", "bank"},
		{"BANK", "db", "db.bank." + Domain, "BANK", "BANK"},
		{"BANK", "stopped", "stopped.bank." + Domain, "shop", ""},
		{"SHOP", "db", "db.shop." + Domain, "shop", ""},
		{"DEFAULT", "queue", "queue.service.consul", "shop", ""},
		{"db.bank", "pods", "pods.db.bank." + Domain, "shop", "bank"},
		{"eu", "db.test", "db.test.eu." + Domain, "shop", "test.eu"},
		{"staging.bank", "db", "db.staging.bank." + Domain, "bank", ""},
		{"staging.bank", "db", "db.staging.bank." + Domain, "", ""},
		{"staging.bank", "db", "db.staging.bank." + Domain, "shop", "staging.bank"},
		{"v1.bank", "db", "db.v1.bank." + Domain, "bank", "v1.bank"},
	} {
		table := &state.NetTable{
			Isolation: &state.NetIsolation{Untrusted: []string{"default", "bank", "test.eu", c.namespace}},
			Services: []state.NetService{
				{Namespace: "bank", Name: "db"}, {Namespace: "staging", Name: "db"}, {Namespace: "test.eu", Name: "db"},
				{Namespace: c.namespace, Name: c.service},
			},
		}
		for range 2 {
			got := ""
			if target, found := NewZone(table, false).lookup(c.name, c.client); found {
				got = target.service.Namespace
			}
			if got != c.want {
				t.Errorf("%+v: got %q", c, got)
			}
			slices.Reverse(table.Services)
		}
	}
}

func TestAmbiguousNamespaceAnswersOnlyItsTasks(t *testing.T) {
	for _, namespace := range []string{"STAGING", "staging.bank"} {
		table := zoneWith(namespace, "app", namespace).table
		table.Isolation.Ambiguous = []string{namespace}
		z := View{}.apply(diff(View{}, View{Table: table})).snapshot(nil).zone

		for _, name := range []string{"app.staging", "app.staging.svc", "app.staging." + Domain} {
			if resolves(z, name, "bank", "bank") || resolves(z, name, "", "bank") {
				t.Errorf("%s answers for %s", namespace, name)
			}
		}
		if !resolves(z, "app."+namespace+"."+Domain, namespace, namespace) {
			t.Errorf("%s cannot resolve its service", namespace)
		}
	}
}

func TestLowerCaseNamespaceHasPrecedence(t *testing.T) {
	table := &state.NetTable{Services: []state.NetService{{Namespace: "QA", Name: "db"}, {Namespace: "qa", Name: "db"}}}
	if got, found := NewZone(table, false).lookup("db.qa", "shop"); !found || got.service.Namespace != "qa" {
		t.Errorf("got %+v", got.service)
	}
}
