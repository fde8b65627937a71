package server

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestCompareHashes(t *testing.T) {
	w := newTestStore(t)
	good := w.store.Snapshot().Hash()
	w.register(nodeA, 1)
	bad := w.store.Snapshot().Hash()
	at := func(h state.Hashes, indexes ...uint64) (out []api.HashReading) {
		for _, i := range indexes {
			out = append(out, api.HashReading{Index: i, Hashes: h})
		}
		return out
	}
	tables := bad.Diff(good)
	for _, tc := range []struct {
		name   string
		own    []api.HashReading
		others map[string][]api.HashReading
		voters int
		want   hashComparison
	}{
		{"no other servers", at(good, 256), nil, 3, hashComparison{}},
		{"no common sample", at(good, 256), map[string][]api.HashReading{"b": at(bad, 512)}, 3, hashComparison{}},
		{"all equal", at(good, 256, 512), map[string][]api.HashReading{"b": at(good, 256, 512), "c": at(good, 512)}, 3,
			hashComparison{Index: 512, Majority: true, Differs: map[string][]state.Table{}}},
		{"the newest common sample is used", at(good, 256, 512),
			map[string][]api.HashReading{"b": at(good, 512), "c": at(good, 256, 512)}, 3,
			hashComparison{Index: 512, Majority: true, Differs: map[string][]state.Table{}}},
		{"another server differs", at(good, 256), map[string][]api.HashReading{"b": at(good, 256), "c": at(bad, 256)},
			3,
			hashComparison{Index: 256, Majority: true, Differs: map[string][]state.Table{"c": tables}}},
		{"this server differs", at(bad, 256), map[string][]api.HashReading{"b": at(good, 256), "c": at(good, 256)}, 3,
			hashComparison{Index: 256, Majority: true, Differs: map[string][]state.Table{"a": tables}}},
		{"a server without a common sample is left out", at(bad, 512, 768),
			map[string][]api.HashReading{"b": at(good, 512), "c": at(good, 512, 768), "d": at(good, 512), "e": nil}, 5,
			hashComparison{Index: 512, Majority: true, Differs: map[string][]state.Table{"a": tables}}},
		{"one against one is no majority", at(bad, 256), map[string][]api.HashReading{"b": at(good, 256)}, 3,
			hashComparison{Index: 256, Majority: false, Differs: map[string][]state.Table{"b": tables}}},
		{"two of five are no majority", at(bad, 256),
			map[string][]api.HashReading{"b": at(good, 256), "c": at(good, 256)}, 5,
			hashComparison{Index: 256, Majority: false, Differs: map[string][]state.Table{"a": tables}}},
	} {
		if diff := cmp.Diff(tc.want, compareHashes("a", tc.own, tc.others, tc.voters)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}
