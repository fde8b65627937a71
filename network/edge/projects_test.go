package edge

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// projectTable builds a table in which the Nth added service has the pod 10.64.2.N and the stable address
// 10.127.0.(100+N). A name has the service IP 10.127.0.N of its first service.
type projectTable struct {
	state.NetTable
	jobs []string
}

// add adds a service of a job. Each network has the form NAME=ALIAS,ALIAS. A job without any is not a project.
func (p *projectTable) add(job, name string, legacy bool, networks ...string) *state.NetAliases {
	p.jobs = append(p.jobs, job)
	n := len(p.jobs)
	at := slices.IndexFunc(p.Services, func(s state.NetService) bool { return s.Name == name })
	if at < 0 {
		at = len(p.Services)
		p.Services = append(p.Services,
			state.NetService{Namespace: "default", Name: name, Number: n, Catalog: &state.NetCatalog{}})
	}

	s := &p.Services[at]
	s.Endpoints = append(s.Endpoints, state.Endpoint{Node: 1, Slot: n, Details: len(s.Catalog.Details)})
	s.Catalog.Details = append(s.Catalog.Details, state.InstanceDetails{JobID: job})
	if len(networks) == 0 {
		return nil
	}

	scope := &state.NetScope{Networks: map[string][]string{}, Since: uint64(n), Legacy: legacy}
	for _, text := range networks {
		network, aliases, _ := strings.Cut(text, "=")
		scope.Networks[network] = strings.Split(aliases, ",")
	}
	s.Aliases = append(s.Aliases, state.NetAliases{Job: job, Names: []string{name}, Scope: scope,
		Replicas: []state.NetReplica{{Number: 100 + n, Pods: []state.NetPod{{Node: 1, Slot: n}}}}})
	return &s.Aliases[len(s.Aliases)-1]
}

type projectQuery struct {
	from       int // the number of the service that asks
	name, want string
}

func (p *projectTable) check(t *testing.T, queries []projectQuery) {
	t.Helper()
	p.Range = netip.MustParsePrefix("10.64.0.0/10")
	z := NewZone(&p.NetTable, false)
	for _, c := range queries {
		q, from := dns.Question{Name: c.name + ".", Qtype: dns.TypeA}, state.PodAddr(p.Range, 1, c.from)
		if got := formatAnswer(z.answerScoped(q, from, "default", p.jobs[c.from-1])); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestNetworksScopeNames(t *testing.T) {
	var p projectTable
	p.add("front", "nginx", false, "proxy=nginx")
	p.add("front", "worker", false, "front_default=worker")
	p.add("notes", "wiki", false, "proxy=wiki,team-wiki,app", "notes_default=wiki,inner")
	p.add("notes", "db", false, "notes_default=db")
	p.add("plain", "mail", false)
	p.add("blog", "blog-wiki", false, "proxy=wiki")
	p.add("idle", "idle", false, "proxy=app").Replicas[0].Pods = nil
	p.Services[len(p.Services)-1].Aliases[0].Scope.Since = 0
	p.add("home", "agent", false)
	p.Services[len(p.Services)-1].Catalog.Details[0].Meta = map[string]string{state.MetaNetworkPrefix + "host": ""}

	const wiki = "NOERROR A:10.127.0.103"
	p.check(t, []projectQuery{
		{1, "wiki", wiki},
		{1, "Team-Wiki.default.drover.internal", wiki},
		{1, "app", wiki},
		{1, "wiki.proxy", wiki},
		{1, "notes-wiki-1", wiki},
		{1, "blog-wiki-1", "NOERROR A:10.127.0.106"},
		{1, "notes-wiki-2", "forwarded"},
		{1, "inner", "forwarded"},
		{1, "db", "forwarded"},
		{1, "db.default.drover.internal", "NXDOMAIN"},
		{1, "mail", "NOERROR A:10.127.0.5"},
		{1, "agent", "forwarded"},
		{2, "wiki", "forwarded"},
		{5, "agent", "NOERROR A:10.127.0.8"},
		{5, "db", "NOERROR A:10.127.0.4"},
		{5, "team-wiki", "forwarded"},
	})
}

func TestAliasOfSeveralServicesOfOneProject(t *testing.T) {
	var p projectTable
	p.add("front", "nginx", false, "proxy=nginx")
	p.add("shop", "blue", false, "proxy=blue,app")
	p.add("blog", "wiki", false, "proxy=wiki,app")
	p.add("shop", "green", false, "proxy=green,app")
	p.add("shop", "private", false, "shop_default=private,app")

	p.check(t, []projectQuery{{1, "app", "NOERROR A:10.127.0.102 A:10.127.0.104"}})
}

func TestContainerNameIgnoresAliasesOfOtherServices(t *testing.T) {
	var p projectTable
	p.add("front", "nginx", false, "proxy=nginx")
	p.add("shop", "web", false, "proxy=web,db").Names = []string{"web", "db"}
	p.add("shop", "db", false, "proxy=db")

	const want = "NOERROR A:10.127.0.103"
	p.check(t, []projectQuery{{1, "shop-db-1", want}})

	q, from := dns.Question{Name: "shop-db-1.", Qtype: dns.TypeA}, state.PodAddr(p.Range, 1, 2)
	if got := formatAnswer(NewZone(&p.NetTable, false).answerAlias(q, from, "default", "shop")); got != want {
		t.Errorf("within the project: got %s, want %s", got, want)
	}
}

func TestNamesOfEarlierProjects(t *testing.T) {
	var p projectTable
	p.add("client", "app", true, "backend=app")
	p.add("shop", "db", true, "shop_default=db")
	p.add("shop", "redis", true, "shop_default=redis")
	p.add("infra", "redis", true, "backend=redis")
	p.add("plain", "mail", false)
	p.add("new", "new-db", false, "backend=db,mail")
	p.add("other", "cache", false, "other_default=cache")
	p.add("shop", "queue", true, "shop_default=queue")
	p.add("blog", "queue", true, "blog_default=queue")

	p.check(t, []projectQuery{
		{1, "db", "NOERROR A:10.127.0.2"},
		{1, "mail", "NOERROR A:10.127.0.5"},
		{1, "redis", "NOERROR A:10.127.0.104"},
		{1, "cache", "forwarded"},
		{1, "queue", "forwarded"},
		{7, "db", "forwarded"},
		{7, "redis", "forwarded"},
		{5, "redis", "NOERROR A:10.64.2.4"},
		{5, "queue", "forwarded"},
	})
}

func TestClosedProjectResolvesOnlyWhatItReaches(t *testing.T) {
	var p projectTable
	p.add("shop", "proxy", false, "front=proxy")
	p.add("shop", "web", false, "front=web,app").Names = []string{"web", "app"}
	p.add("shop", "db", false, "back=db,app").Names = []string{"db", "app"}
	p.check(t, nil)

	closed := &state.NetIsolation{Groups: []state.NetGroup{
		{Job: state.JobKey{Namespace: "default", ID: "shop"}, Closed: true},
	}}
	for want, isolation := range map[string]*state.NetIsolation{
		"NOERROR A:10.127.0.102 A:10.127.0.103": nil,
		"NOERROR A:10.127.0.102":                {Groups: closedProjects(closed)},
	} {
		p.Isolation = isolation
		q, from := dns.Question{Name: "app.", Qtype: dns.TypeA}, state.PodAddr(p.Range, 1, 1)
		if got := formatAnswer(NewZone(&p.NetTable, false).answerAlias(q, from, "default", "shop")); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
