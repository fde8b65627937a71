package netview

import (
	"iter"

	"github.com/drover-io/drover/state"
)

// ChangedServices yields both versions of each service that may differ between two sorted lists. A version is nil if
// its list does not have the service.
//
// Consecutive versions of a table share the slices of their unchanged services, so the comparison does not look at
// routes or endpoints.
func ChangedServices(prev, next []state.NetService) iter.Seq2[*state.NetService, *state.NetService] {
	return func(yield func(before, after *state.NetService) bool) {
		for a, b := prev, next; !SameSlice(a, b); {
			var before, after *state.NetService
			order := compareFirst(a, b)
			if order <= 0 {
				before, a = &a[0], a[1:]
			}
			if order >= 0 {
				after, b = &b[0], b[1:]
			}
			if (order != 0 || !identical(before, after)) && !yield(before, after) {
				return
			}
		}
	}
}

// compareFirst orders the first services of two lists. The end of a list comes after every service.
func compareFirst(a, b []state.NetService) int {
	switch {
	case len(a) == 0:
		return 1
	case len(b) == 0:
		return -1
	case a[0].Key() == b[0].Key():
		return 0
	}
	return a[0].Key().Compare(b[0].Key())
}

// identical reports whether two versions of a service are copies of one value.
func identical(a, b *state.NetService) bool {
	return a.Number == b.Number && a.Sticky == b.Sticky && a.OnDemand == b.OnDemand && a.Catalog == b.Catalog &&
		SameSlice(a.Endpoints, b.Endpoints) && SameSlice(a.Routes, b.Routes) && SameSlice(a.TCP, b.TCP) &&
		SameSlice(a.Others, b.Others) && SameSlice(a.WithRestarting, b.WithRestarting) &&
		SameSlice(a.Aliases, b.Aliases) && a.NoLocality == b.NoLocality
}

// SameSlice reports whether two slices are empty or have the same elements in memory.
func SameSlice[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// RestartDigest returns next.RestartDigest(), given that of prev. It hashes only the services that have changed. prev
// may be nil.
func RestartDigest(prev *state.NetTable, digest uint64, next *state.NetTable) uint64 {
	if prev == nil {
		return next.RestartDigest()
	}
	for before, after := range ChangedServices(prev.Services, next.Services) {
		if before != nil {
			digest -= before.RestartDigest()
		}
		if after != nil {
			digest += after.RestartDigest()
		}
	}
	return digest - WithoutServices(prev).RestartDigest() + WithoutServices(next).RestartDigest()
}

// WithoutServices returns a shallow copy of a table that has no services.
func WithoutServices(t *state.NetTable) *state.NetTable {
	rest := *t
	rest.Services = nil
	return &rest
}
