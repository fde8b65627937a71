package identity

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestOnlyRenewedTokensStartAtTheirDate(t *testing.T) {
	wrong := time.Now().AddDate(1, 0, 0)
	alloc := &state.Alloc{AllocGroup: &state.AllocGroup{}}
	for _, ttl := range []time.Duration{0, time.Hour} {
		r := Request{Job: &state.Job{}, Alloc: alloc, Identity: &state.WorkloadIdentity{TTL: ttl}}
		if start := NewClaims(r, wrong).NotBefore.Time(); start.After(time.Now()) != (ttl > 0) {
			t.Errorf("a token with a TTL of %s is valid from %s", ttl, start)
		}
	}
}
