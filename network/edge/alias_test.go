package edge

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

func TestAliases(t *testing.T) {
	pods := func(slots ...int) (out []state.NetPod) {
		for _, slot := range slots {
			out = append(out, state.NetPod{Node: 1, Slot: slot})
		}
		return out
	}
	table := testTable()
	table.Services[0].Aliases = []state.NetAliases{
		{Job: "a", Names: []string{"db", "My_DB.local"}, Ready: pods(10, 11), Unready: pods(12)},
		{Job: "b", Names: []string{"db"}, Unready: pods(20)},
		{Job: "c", Names: []string{"db"}},
	}
	for _, c := range []struct{ from, namespace, job, name, want string }{
		{"10.64.2.1", "default", "a", "db.", "NOERROR A:10.64.2.10 A:10.64.2.11"},
		{"10.64.2.1", "default", "a", "my_db.local.default.drover.internal.", "NOERROR A:10.64.2.10 A:10.64.2.11"},
		{"10.64.2.11", "default", "a", "db.", "NOERROR A:10.64.2.11 A:10.64.2.10"},
		{"10.64.2.12", "default", "a", "db.", "NOERROR A:10.64.2.12 A:10.64.2.10 A:10.64.2.11"},
		{"10.64.2.1", "default", "b", "db.", "NOERROR A:10.64.2.20"},
		{"10.64.2.1", "default", "c", "db.", "NOERROR"},
		{"10.64.2.1", "default", "other", "db.", "NOERROR A:10.127.0.6"},
		{"10.64.2.1", "prod", "a", "my_db.local.default.drover.internal.", "NXDOMAIN"},
	} {
		from := netip.MustParseAddr(c.from)
		view := View{Table: table, Pods: map[netip.Addr]string{from: c.namespace}}
		view.Jobs = map[netip.Addr]string{from: c.job}
		var s server
		s.snapshot.Store(View{}.apply(diff(View{}, view)).snapshot(nil))
		m := s.respond(new(dns.Msg).SetQuestion(c.name, dns.TypeA), from, false)
		shuffled := m.Answer
		if len(shuffled) > 0 && shuffled[0].(*dns.A).A.String() == c.from {
			shuffled = shuffled[1:]
		}
		slices.SortFunc(shuffled, func(a, b dns.RR) int { return strings.Compare(a.String(), b.String()) })
		if got := formatAnswer(Answer{Rcode: m.Rcode, Records: m.Answer}, true); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
