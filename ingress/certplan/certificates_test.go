package certplan

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestCertificatesAreOrderedForOwners(t *testing.T) {
	routes := []state.Route{{Rule: "Host(`bank.test`)", Certificate: state.TLSAuto}}
	table := &state.NetTable{Owners: &state.HostOwners{Claimed: map[string][]string{"bank.test": {"bank"}}},
		Services: []state.NetService{{Namespace: "a", Name: "other", Routes: routes}}}
	if got := wantedHosts(table, true); len(got) > 0 {
		t.Errorf("another namespace orders %v", got)
	}
	table.Services = append(table.Services, state.NetService{Namespace: "bank", Name: "site", Routes: routes})
	if got := wantedHosts(table, true)["bank.test"]; got.Namespace != "bank" {
		t.Errorf("the certificate is for %+v", got)
	}
}
