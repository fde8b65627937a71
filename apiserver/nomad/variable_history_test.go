package nomad_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestLocksKeepTheHistory(t *testing.T) {
	withCluster(t, func(t *testing.T, c client) {
		const put = "PUT /v1/var/app"
		cycle := func(body string) {
			held := c.do(200, put+"?lock-acquire", body)
			released := c.do(200, put+"?lock-release&cas="+held.field("ModifyIndex"),
				fmt.Sprintf(`{"Lock": {"ID": %q}}`, held.field("Lock.ID")))
			if released.field("ModifyIndex") == held.field("ModifyIndex") {
				t.Error("releasing the lock did not change ModifyIndex")
			}
		}
		admin := c.cluster.Nodes[0].API

		cycle("{}")
		c.do(200, put, `{"Items": {"a": "good"}}`)
		_, err := admin.RevertVariable(t.Context(), "app", nil, api.WriteOptions{})
		if !errors.Is(err, api.ErrConflict) {
			t.Errorf("revert without an earlier value: got %v, want a conflict", err)
		}

		c.do(200, put, `{"Items": {"a": "bad"}}`)
		for range state.MaxVariableVersions {
			cycle("{}")
			cycle(`{"Items": {"a": "bad"}}`)
		}
		v, err := admin.RevertVariable(t.Context(), "app", nil, api.WriteOptions{})
		if err != nil || v.Items["a"] != "good" || v.Version != 4 {
			t.Errorf("reverted to %+v (%v), want the good value as version 4", v, err)
		}
	})
}
