package containerd

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/client"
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

func TestOnlyAnIdleDownloadIsStalled(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for name, tt := range map[string]struct {
			done, step int64
			want       time.Duration
		}{"hanging": {1, 0, claimStall}, "slow": {1, 1, time.Hour}, "unpacking": {1000, 0, time.Hour}} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			start := time.Now()
			waitStalled(ctx, func() (done, total int64) {
				tt.done += tt.step
				return tt.done, 1000
			})
			cancel()

			if got := time.Since(start); got != tt.want {
				t.Errorf("%s: waited for %s, want %s", name, got, tt.want)
			}
		}
	})
}

func TestDownloadIsNotStalledWhileItsBytesAreBuffered(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := &pullState{stall: time.Minute, transfer: transfer{size: 1000}}
		body := &stallBody{ReadCloser: io.NopCloser(strings.NewReader("abcde")), ctx: t.Context(), pull: p}

		start := time.Now()
		waitStalled(t.Context(), func() (done, total int64) {
			_, _ = body.Read(make([]byte, 1)) // nothing arrives after the fifth
			return p.activity(t.Context(), &session{Client: &client.Client{}})
		})
		if got, want := time.Since(start), 5*claimStall; got != want {
			t.Errorf("waited for %s, want %s", got, want)
		}
	})
}
