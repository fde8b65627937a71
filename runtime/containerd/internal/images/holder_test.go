package images

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
)

// steadyHolder sends an endless blob at a fixed number of bytes per second.
type steadyHolder struct {
	runtime.ImageSource
	ctx  context.Context
	rate time.Duration
}

func (h steadyHolder) ReadBlob(ctx context.Context, _ runtime.ImageHolder, _ string, _ int64) (io.ReadCloser, error) {
	h.ctx = ctx
	return io.NopCloser(h), nil
}

func (h steadyHolder) Read(p []byte) (int, error) {
	return len(p), pause.For(h.ctx, time.Duration(len(p))*time.Second/h.rate)
}

func TestSlowHolderIsOnlyTheLastResort(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			rate      time.Duration
			allowSlow bool
			want      error
		}{{minRate, false, nil}, {minRate / 10, false, errTooSlow}, {1, false, errTooSlow}, {minRate / 10, true, nil}} {
			source := &HolderSource{ImageSource: steadyHolder{rate: c.rate}, AllowSlow: c.allowSlow}
			body, err := source.ReadBlob(t.Context(), runtime.ImageHolder{}, "", 0)
			if err != nil {
				t.Fatal(err)
			}

			start := time.Now()
			_, err = io.CopyN(io.Discard, body, 20*minRate)
			late := err != nil && time.Since(start) > maxLag+time.Second
			if !errors.Is(err, c.want) || late {
				t.Errorf("%+v: got %v after %s", c, err, time.Since(start))
			}
		}
	})
}
