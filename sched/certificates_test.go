package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/ingress/certplan"
	"github.com/drover-io/drover/state"
)

// TestCertificateLifecycle checks that a certificate is ordered immediately, retried with backoff, renewed after two
// thirds of its lifetime, and kept until it expires once no route needs it.
func TestCertificateLifecycle(t *testing.T) {
	const day, host = 24 * time.Hour, "shop.test"
	w := newWorld(t, Options{})
	table := &state.NetTable{Services: []state.NetService{{Namespace: "default", Name: "web", Routes: []state.Route{
		{Rule: "Host(`Shop.test`)", Certificate: state.TLSAuto}, {Rule: "Host(`plain.test`)"},
		{Rule: "Host(`tag.test`) || Host(`*.tag.test`) || Host(`192.0.2.1`)", Certificate: state.TLSResolver},
	}}}}
	hostsOnly, withTags := certplan.Options{}, certplan.Options{Resolvers: true}
	if cmd, _ := withTags.Wishes(w.snap(), table, 0); len(cmd.Wishes) != 3 || cmd.Wishes[2].Host != "tag.test" {
		t.Errorf("with Traefik's tags: %+v", cmd)
	}
	term := w.snap().LeadTerm()
	due := func(at time.Duration, directory string, want ...string) {
		t.Helper()
		cmd, _ := hostsOnly.Wishes(w.snap(), table, int64(at))
		cmd.Term = term
		w.must(cmd)
		if again, _ := hostsOnly.Wishes(w.snap(), table, int64(at)); len(again.Wishes) > 0 ||
			len(again.Forget) > 0 {
			t.Errorf("at %s: the command is not idempotent: %+v", at, again)
		}
		if got := certplan.Due(w.snap(), directory, int64(at)); !slices.Equal(got, want) {
			t.Errorf("due at %s: %q, want %q", at, got, want)
		}
	}
	due(0, "ca", host)
	for _, seconds := range []time.Duration{15, 60, 240, 960, 3840, 15360, 21600, 21600} {
		w.must(state.NoteOrder{Term: term, Host: host, Problem: "no"})
		due(seconds*time.Second-1, "ca")
		due(seconds*time.Second, "ca", host)
	}
	w.must(state.NoteOrder{Term: term, Host: host, Issued: &state.IssuedCertificate{
		Directory: "ca", NotAfter: int64(90 * day), Key: state.SealedKey{DataKey: "k"}}})
	due(day, "ca", host) // its key belongs to another cluster
	w.must(state.TurnDataKey{ID: "k", Key: make([]byte, 32)})
	due(59*day, "ca")
	due(day, "another", host)
	due(60*day, "ca", host)

	w.must(state.NoteOrder{Term: term, Host: host, Problem: "no", Date: int64(60 * day)})
	got := Overview(w.snap(), state.ClusterHealth{Leader: "a"}, func(string) bool { return true }, 0).Problems
	if len(got) != 1 || got[0].What != "certificate cannot be renewed and expires on 1970-04-01" {
		t.Errorf("%+v", got)
	}
	table.Services = nil
	due(89*day, "ca")
	if w.snap().Certificate(host) == nil {
		t.Error("a valid certificate was removed")
	}
	due(91*day, "ca")
	if w.snap().Certificate(host) != nil {
		t.Error("an expired certificate was kept")
	}
}

func certificateRoute(namespace, host string, domains ...string) state.NetService {
	return state.NetService{Namespace: namespace, Name: "web",
		Routes: []state.Route{{Rule: "Host(`" + host + "`)", Certificate: state.TLSResolver, Domains: domains}}}
}

// wantCertificates updates the certificates and compares the wanted ones with want.
func (w *world) wantCertificates(o certplan.Options, table *state.NetTable, date time.Duration, want string) {
	w.t.Helper()
	cmd, _ := o.Wishes(w.snap(), table, int64(date))
	cmd.Term = w.snap().LeadTerm()
	w.must(cmd)
	if again, _ := o.Wishes(w.snap(), table, int64(date)); len(again.Wishes)+len(again.Forget) > 0 {
		w.t.Errorf("the command is not idempotent: %+v", again)
	}
	var got []string
	for c := range w.snap().Certificates() {
		if c.Skipped != "" {
			got = append(got, "("+c.Host+")")
		} else if c.Service != "" {
			got = append(got, strings.Join(c.Names(), "+"))
		}
	}
	if strings.Join(got, " ") != want {
		w.t.Errorf("got the certificates %q, want %q", got, want)
	}
}

func TestWildcardCertificates(t *testing.T) {
	shop := []state.NetService{certificateRoute("shop", "a.x.test", "x.test", "*.x.test"),
		certificateRoute("shop", "b.x.test"), certificateRoute("shop", "deep.b.x.test")}
	const separate = "(*.x.test) a.x.test b.x.test deep.b.x.test x.test"
	dns := certplan.Options{Resolvers: true, DNS: true}
	for name, c := range map[string]struct {
		options certplan.Options
		owners  map[string][]string
		want    string
	}{
		"one order":   {dns, nil, "*.x.test+x.test deep.b.x.test"},
		"no provider": {certplan.Options{Resolvers: true}, nil, separate},
		"other domains": {certplan.Options{Resolvers: true, DNS: true, DNSDomains: []string{"ax.test"}}, nil,
			separate},
		"foreign host":   {dns, map[string][]string{"bank.x.test": {"bank"}}, separate},
		"foreign base":   {dns, map[string][]string{"x.test": {"bank"}}, "*.x.test deep.b.x.test"},
		"foreign depth":  {dns, map[string][]string{"a.bank.x.test": {"bank"}}, "*.x.test+x.test deep.b.x.test"},
		"foreign domain": {dns, map[string][]string{"**.x.test": {"bank"}, "a.x.test": {"shop"}}, "a.x.test x.test"},
		"configured": {certplan.Options{Resolvers: true, DNS: true, Wildcards: []string{"*.x.test", "*.y.test"}},
			map[string][]string{"bank.x.test": {"bank"}}, "*.x.test+x.test *.y.test+y.test deep.b.x.test"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, Options{})
			w.wantCertificates(c.options, &state.NetTable{Services: shop, Owners: &state.HostOwners{Claimed: c.owners}},
				0, c.want)
			skipped := strings.HasPrefix(c.want, "(")
			health := Overview(w.snap(), state.ClusterHealth{Leader: "a"}, func(string) bool { return true }, 0)
			if due := certplan.Due(w.snap(), "ca", 0); skipped && slices.Contains(due, "*.x.test") ||
				skipped != (len(health.Warnings) == 1) {
				t.Errorf("due: %q, warnings: %+v", due, health.Warnings)
			}
		})
	}
}

func TestHostKeepsCertificateUntilWildcardIsIssued(t *testing.T) {
	w, o := newWorld(t, Options{}), certplan.Options{Resolvers: true, DNS: true}
	w.must(state.TurnDataKey{ID: "k", Key: make([]byte, 32)})
	issue := func(host string) {
		w.must(state.NoteOrder{Term: w.snap().LeadTerm(), Host: host, Issued: &state.IssuedCertificate{
			Directory: "ca", NotAfter: int64(90 * time.Hour), Key: state.SealedKey{DataKey: "k"}}})
	}
	table := &state.NetTable{Services: []state.NetService{certificateRoute("shop", "a.x.test")}}
	w.wantCertificates(o, table, 0, "a.x.test")
	issue("a.x.test")
	table.Services = append(table.Services, certificateRoute("shop", "*.x.test"))
	w.wantCertificates(o, table, 0, "*.x.test a.x.test")
	issue("*.x.test")
	w.wantCertificates(o, table, 0, "*.x.test")
	table.Services = append(table.Services, certificateRoute("shop", "x.test"))
	w.wantCertificates(o, table, 0, "*.x.test+x.test")
	if due := certplan.Due(w.snap(), "ca", 0); !slices.Equal(due, []string{"*.x.test"}) {
		t.Errorf("after the domain was added, %q are due", due)
	}
}

// TestRedeploymentsDoNotResetLimits stops and starts a job, and requests a renewal, every minute for an hour.
func TestRedeploymentsDoNotResetLimits(t *testing.T) {
	w, o := newWorld(t, Options{}), certplan.Options{Resolvers: true}
	table := &state.NetTable{Services: []state.NetService{certificateRoute("shop", "x.test")}}
	term, orders := w.snap().LeadTerm(), 0
	for date := 10 * time.Hour; date < 11*time.Hour; date += time.Minute {
		w.wantCertificates(o, &state.NetTable{}, date, "")
		w.wantCertificates(o, table, date, "x.test")
		w.must(state.RenewCertificate{Host: "x.test"})
		for _, host := range certplan.Due(w.snap(), "ca", int64(date)) {
			orders++
			w.must(state.StartOrders{Term: term, Hosts: []string{host}, Budget: state.OrderBudget{Directory: "ca"},
				Date: int64(date)})
			w.must(state.NoteOrder{Term: term, Host: host, Problem: "no", Date: int64(date)})
		}
	}
	if orders != 5 {
		t.Errorf("%d orders failed within an hour, want 5", orders)
	}
	w.wantCertificates(o, &state.NetTable{}, 8*24*time.Hour, "")
	if w.snap().Certificate("x.test") != nil {
		t.Error("the failures are never forgotten")
	}
}

func TestCertificateWarnings(t *testing.T) {
	w := newWorld(t, Options{})
	job := &state.Job{Namespace: "shop", TaskGroups: []state.TaskGroup{{Services: []state.Service{
		{Name: "a", Ingress: &state.Ingress{Hosts: []string{"*.y.test", "y.test"}, TLS: state.TLSAuto}},
		{Name: "b", Tags: []string{"traefik.http.routers.b.tls.certresolver=le",
			"traefik.http.routers.b.tls.domains[0].main=*.x.test"}}}}}}
	got := certplan.Options{}.Warnings(w.snap(), job)
	if len(got) != 2 || !strings.Contains(got[0], "*.x.test gets no certificate: a wildcard needs a DNS provider") {
		t.Errorf("without a provider: %q", got)
	}
	if got := (certplan.Options{DNS: true}).Warnings(w.snap(), job); len(got) > 0 {
		t.Errorf("with a provider: %q", got)
	}
	cluster := state.ClusterHealth{Leader: "a", Servers: []state.ServerHealth{{Name: "a", Alive: true, Leader: true,
		ACME: "1"}, {Name: "b", Alive: true, ACME: "1"}, {Name: "c", Alive: true}}}
	warnings := Overview(w.snap(), cluster, func(string) bool { return true }, 0).Warnings
	if len(warnings) != 1 || warnings[0].Subject.Name != "c" {
		t.Errorf("with different settings: %+v", warnings)
	}
}

func TestCertificateStaysInItsNamespace(t *testing.T) {
	w, o := newWorld(t, Options{}), certplan.Options{Resolvers: true, DNS: true}
	table := &state.NetTable{Services: []state.NetService{certificateRoute("shop", "y.test", "*.x.test")}}
	w.wantCertificates(o, table, 0, "*.x.test y.test")
	table.Services = slices.Insert(table.Services, 0, certificateRoute("bank", "y.test", "*.x.test"))
	w.wantCertificates(o, table, 0, "*.x.test y.test")
	for c := range w.snap().Certificates() {
		if c.Namespace != "shop" {
			t.Errorf("%s has moved to namespace %s", c.Host, c.Namespace)
		}
	}
}

func TestCertificateShares(t *testing.T) {
	var names []string
	for i := range state.MaxCertificates {
		names = append(names, fmt.Sprintf("n%d.test", i))
	}

	for namespace, want := range map[string]int{"shop": 1000, "default": state.MaxCertificates} {
		w, table := newWorld(t, Options{}), &state.NetTable{}
		w.must(state.PutNamespace{Namespace: &state.Namespace{Name: "bank"}})
		greedy := certificateRoute(namespace, "a.test", names...)
		for _, s := range []state.NetService{greedy, certificateRoute("bank", "z.test")} {
			table.Services = append(table.Services, s)
			cmd, _ := certplan.Options{Resolvers: true}.Wishes(w.snap(), table, 0)
			if s.Namespace == "bank" && len(cmd.Wishes)+len(cmd.Forget) != 1 {
				t.Errorf("%s: one new host changes %d certificates", namespace, len(cmd.Wishes)+len(cmd.Forget))
			}
			cmd.Term = w.snap().LeadTerm()
			w.must(cmd)
		}

		if due := certplan.Due(w.snap(), "ca", 0); len(due) != want+1 || !slices.Contains(due, "z.test") {
			t.Errorf("%s: %d are due, want %d and bank's", namespace, len(due), want)
		}
		problems := Overview(w.snap(), state.ClusterHealth{Leader: "a"}, func(string) bool { return true }, 0).Problems
		services := []state.Service{{Ingress: &state.Ingress{Hosts: []string{"new.test"}, TLS: state.TLSAuto}}}
		added := &state.Job{Namespace: namespace, TaskGroups: []state.TaskGroup{{Services: services}}}
		warnings := certplan.Options{}.Warnings(w.snap(), added)
		if len(problems) != 1 || problems[0].Subject.Name != namespace || len(warnings) != 1 {
			t.Errorf("%s: problems %+v, warnings %q", namespace, problems, warnings)
		}
	}
}
