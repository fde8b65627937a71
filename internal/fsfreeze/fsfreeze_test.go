package fsfreeze

import (
	"io"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestLimitStartsAfterTheSync(t *testing.T) {
	const limit = 10 * time.Second
	for name, tc := range map[string]struct {
		sync, work, pause time.Duration
		fails             bool
	}{
		"busy volume":  {sync: time.Minute, work: 2 * limit, pause: time.Minute + 2*limit},
		"caller hangs": {work: time.Hour, pause: limit, fails: true},
		"disk hangs":   {sync: time.Hour, pause: maxSync, fails: true},
	} {
		simtime.Test(t, func(t *testing.T) {
			in, caller := io.Pipe()
			defer caller.Close()
			frozen, start := make(chan error, 1), time.Now()
			defer time.AfterFunc(tc.sync, func() { frozen <- nil }).Stop()
			defer time.AfterFunc(tc.sync+tc.work, func() { _ = caller.Close() }).Stop()

			err := awaitCaller(in, io.Discard, 1, frozen, limit)
			if got := time.Since(start); got != tc.pause || (err != nil) != tc.fails {
				t.Errorf("%s: got error %v after %s, want %+v", name, err, got, tc)
			}
		})
	}
}
