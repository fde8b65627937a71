package doctor

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/state"
)

func TestDoctorListsExposedPorts(t *testing.T) {
	open := func(addr string, number int, owner string) hostports.Exposure {
		port := hostports.Port{Number: number, Protocol: "tcp"}
		return hostports.Exposure{Addr: netip.MustParseAddr(addr), Port: port, Owner: owner}
	}

	var got []string
	for _, f := range describeExposure([]hostports.Exposure{
		open("10.0.0.1", 5432, "published port"), open("10.0.0.1", 4646, "drover"), open("::", 443, ""),
		open("0.0.0.0", 80, "nginx"), open("0.0.0.0", 80, "nginx"),
		open("127.0.0.1", 8500, "drover"), open(state.ResolverAddr, 53, "drover"),
	}) {
		got = append(got, f.Message)
	}

	want := []string{
		"open on all IPv4 addresses, unless a firewall drops them: 80/tcp (nginx)",
		"open on 10.0.0.1, unless a firewall drops them: 4646/tcp (drover), 5432/tcp (published port)",
		"open on all addresses, unless a firewall drops them: 443/tcp",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
