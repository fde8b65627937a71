package containerd

import (
	"context"
	"slices"
	"testing"

	"github.com/containerd/containerd/v2/core/leases"
)

// testSweepImports runs the first sweep of an agent while one of its imports is in progress.
func testSweepImports(t *testing.T, h *host) {
	startImport := func(d *Driver) string {
		s, ctx, err := d.session(t.Context())
		ctx, release, err := valueOf(s, err).withImportLease(ctx)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = release(context.WithoutCancel(ctx)) })
		id, _ := leases.FromContext(ctx)
		return id
	}

	earlier := h.driver(t, "restarted")
	abandoned := startImport(earlier)
	d := h.driver(t, "restarted")
	running := startImport(d)

	s, ctx, err := d.session(t.Context())
	d.sweepImports(ctx, valueOf(s, err))

	all := valueOf(s.LeasesService().List(ctx))
	for id, want := range map[string]bool{abandoned: false, running: true} {
		if got := slices.ContainsFunc(all, func(l leases.Lease) bool { return l.ID == id }); got != want {
			t.Errorf("lease %s exists: got %t, want %t", id, got, want)
		}
	}
}
