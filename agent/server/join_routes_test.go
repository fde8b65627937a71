package server

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state/site"
)

func TestJoinRefusesRoutesIntoThePodRange(t *testing.T) {
	prefix := netip.MustParsePrefix
	for to, refused := range map[string]bool{
		"10.114.0.0/20": true, "10.0.0.0/8": false, "10.128.0.0/20": false, "0.0.0.0/1": false, "10.64.0.0/10": false,
	} {
		err := checkRoutes([]site.Route{{}, {To: prefix(to)}}, prefix("10.64.0.0/10"))
		if errors.Is(err, api.ErrForbidden) != refused {
			t.Errorf("a route to %s: %v, want a refusal: %t", to, err, refused)
		}
	}
}
