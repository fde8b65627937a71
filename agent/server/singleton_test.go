package server

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestOnlyAConfirmedLeaderRenewsLeases(t *testing.T) {
	for name, change := range map[string]func(*testLeader, *api.SingletonRequest){
		"confirmed":     func(*testLeader, *api.SingletonRequest) {},
		"other cluster": func(_ *testLeader, req *api.SingletonRequest) { req.ClusterID = "other" },
		"partitioned":   func(l *testLeader, _ *api.SingletonRequest) { l.network.Isolate(l.host("a")) },
		"elected again": func(l *testLeader, _ *api.SingletonRequest) {
			l.network.Freeze(l.host("b"))
			time.AfterFunc(time.Millisecond, func() {
				l.term.Store(new(term))
				l.network.Thaw(l.host("b"))
			})
		},
	} {
		withLeader(t, name, "b", func(l *testLeader) {
			req := &api.SingletonRequest{NodeID: "a", ClusterID: "test", AllocIDs: []string{l.load().Alloc.ID}}
			change(l, req)

			resp, err := l.RenewSingletons(l.t.Context(), req)
			if granted := err == nil && len(resp.Granted) == 1 && !resp.ExtendOnly; granted != (name == "confirmed") {
				l.t.Errorf("got %+v and %v", resp, err)
			}
		})
	}
}

func TestNoNewLeaseAfterARestore(t *testing.T) {
	withLeader(t, "restore", "", func(l *testLeader) {
		check := func(when string, want bool) {
			resp, err := l.RenewSingletons(l.t.Context(), &api.SingletonRequest{NodeID: "a"})
			if err != nil || resp.ExtendOnly != want {
				l.t.Errorf("%s: got %+v and %v, want ExtendOnly %t", when, resp, err, want)
			}
		}

		l.load(st.Restored, func(c *st.Cluster) { c.RestoredAt -= int64(time.Hour) }) // no extension lasts as long
		check("earlier leases are valid", true)
		time.Sleep(state.LeaseFenceAfter)
		check("they have expired", false)

		l.load(st.Restored)
		check("an upgrade may have extended them", true)
	})
}
