package poolnode

import (
	"context"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestInitialPullsAreLimitedByNamespace(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var m Manager
		for _, c := range []struct {
			key, namespace string
			admitted       bool
		}{
			{"shop/a", "", true}, {"b", "shop", true}, {"shop/c", "", false}, {"bank/a", "", true}, {"a", "", true},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			a := api.PoolAssignment{Key: c.key, Namespace: c.namespace}
			if _, err := m.admitInitialPull(ctx, &assignment{PoolAssignment: a}); (err == nil) != c.admitted {
				t.Errorf("%+v: %v", c, err)
			}
			cancel()
		}
	})
}
