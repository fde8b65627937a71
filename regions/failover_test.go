package regions

import (
	"net/netip"
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestBlockedFailoverIsNotReportedAsWorking(t *testing.T) {
	got := Failover{Port: 80, Region: "us", Unreachable: true, Blocked: true}.String()
	if !strings.Contains(got, "cannot send traffic") {
		t.Errorf("got %q", got)
	}
}

func TestUncertainFailoverIsNotReportedAsWorking(t *testing.T) {
	for _, f := range []Failover{{Region: "us", Doubtful: true}, {Stranded: true}} {
		if got := f.String(); !strings.Contains(got, "may be failing") {
			t.Errorf("%#v: got %q", f, got)
		}
	}
}

func TestEndpointsOnDisconnectedNodesDoNotHideFailover(t *testing.T) {
	port := state.ServicePort{Namespace: state.NamespaceDefault, Name: "db", Port: 5432}
	paired := func(c *st.Cluster) {
		c.Job.TaskGroups[0].Services = []state.Service{{Name: "db", PortLabel: "5432", Failover: []string{"us"}}}
		c.Add(&state.ServiceName{Namespace: port.Namespace, Name: "db", Jobs: []string{"db"}})
		c.Add(&state.Peer{Name: "us", PeerContact: state.PeerContact{
			Gateways: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, Ready: []state.ReadyPort{{ServicePort: port}},
		}})
		c.Add(&state.Peer{Name: "za", PeerContact: state.PeerContact{
			Gateways: []netip.Addr{netip.MustParseAddr("192.0.2.2")},
			Ready:    []state.ReadyPort{{ServicePort: port, Doubtful: true}},
		}})
	}
	failOverTo := func(regions ...string) st.Change {
		return func(c *st.Cluster) { c.Job.TaskGroups[0].Services[0].Failover = regions }
	}

	first := func(c *st.Cluster) Failover { return append(ActiveFailovers(c.Snapshot(), port.Key()), Failover{})[0] }
	st.Check(t, st.All(st.Stateless, paired), first, st.Cases[Failover]{
		{}: {"ready": nil, "another node": st.Disconnected("b")},
		{Port: 5432, Region: "us", Stranded: true}: {"disconnected": st.Disconnected("a")},
		{Port: 5432, Stranded: true}:               {"no region": st.All(st.Disconnected("a"), failOverTo("sa"))},
		{Port: 5432, Region: "za", Doubtful: true}: {"only doubtful": st.All(st.Exited, failOverTo("za"))},
		{Port: 5432, Region: "us"}:                 {"doubtful comes last": st.All(st.Exited, failOverTo("za", "us"))},
	})
}
