package containerd

import (
	"testing"
	"time"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestRefreshWaitsOnlyForDownload(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var pulls transferSet
		var hanging, downloading transfer
		pulls.add(&hanging, "hanging")
		pulls.add(&downloading, "downloading")
		downloading.addBlob(ocispec.Descriptor{}, "manifest")

		for name, want := range map[string]bool{"hanging": false, "downloading": true} {
			ctx, stop := pulls.limitRefresh(t.Context(), name)
			if waits := pause.For(ctx, time.Minute) == nil; waits != want {
				t.Errorf("%s: waits = %t", name, waits)
			}
			stop()
		}
	})
}
