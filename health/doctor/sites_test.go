package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state/site"
)

func TestDoctorProbesPrivateAddressesOnlyWithinTheirSite(t *testing.T) {
	public := probeTarget{
		rpc: "203.0.113.7:4647", local: "10.0.0.1:4647", gossip: "203.0.113.7:4648", api: "10.0.0.1:4646",
		at: site.Location{Site: "aws", PublicAddress: "203.0.113.7"},
	}
	private := probeTarget{
		rpc:    site.Address{NodeID: "n", Site: "aws", Local: netip.MustParseAddrPort("10.0.0.1:4647")}.String(),
		gossip: "10.0.0.1:4648", api: "10.0.0.1:4646", at: site.Location{Site: "aws"},
	}
	wireGuard, vxlan := podPort{api.PurposeWireGuard, "10.0.0.1:4791"}, podPort{api.PurposeOverlay, "10.0.0.1:4790"}

	for _, tt := range []struct {
		from       string
		to         probeTarget
		pods       podPort
		host, want string
	}{
		{"aws", public, vxlan, "10.0.0.1:", "4647/tcp 4648/tcp 4646/tcp 4648/udp 4790/udp"},
		{"aws", private, podPort{}, "10.0.0.1:", "4647/tcp 4648/tcp 4646/tcp 4648/udp"},
		{"home", public, wireGuard, "203.0.113.7:", "4647/tcp 4648/tcp 4648/udp 4791/udp"},
		{"home", public, vxlan, "203.0.113.7:", "4647/tcp 4648/tcp 4648/udp"},
		{"home", private, wireGuard, "", ""},
	} {
		var ports []string
		for _, p := range (probeTarget{at: site.Location{Site: tt.from}}).portsOf(tt.to, tt.pods) {
			ports = append(ports, strings.TrimPrefix(p.Addr, tt.host)+"/"+p.Protocol)
		}
		if got := strings.Join(ports, " "); got != tt.want {
			t.Errorf("from %s to %s: got %q, want %q at %s", tt.from, tt.to.rpc, got, tt.want, tt.host)
		}
	}
}
