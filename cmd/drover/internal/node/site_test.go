package node

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func TestSiteList(t *testing.T) {
	m := &state.SiteMap{
		Sites: []state.Site{
			{Name: "aws", Status: state.SiteDegraded, Nodes: 2, Ready: 2, Public: 1, Voters: 1, HoldsQuorum: true},
			{Name: "home", Status: state.SiteDegraded, Nodes: 2, Ready: 1, RoundTrip: 23 * time.Millisecond},
		},
		Paths: []state.SitePath{
			{A: "aws", B: "home", Status: state.SitePathFailing, Fault: state.SitePathPacketLoss, Relay: "n1"},
		},
	}
	const want = `Name  Nodes  Voters  Round Trip  Path                       Status
aws   2/2    1       -           1 public, 1 outbound-only  degraded
home  1/2    0       23.0 ms     outbound-only              degraded

Pod Network
Sites      Relay  Status
aws, home  n1     failing (packet loss)

Site aws holds the quorum: while it is unreachable, the other sites have no leader.
`

	var got strings.Builder
	if err := cli.PrintList(&got, cli.Output{}, siteList(m)); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Error(diff)
	}
}
