package addrwatch

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestCacheReadsOnlyAfterPossibleChanges(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var updates chan<- netlink.AddrUpdate
		var readErr, subscribeErr error
		var wasRead bool
		c := &cache{
			read: func() (Links, error) {
				wasRead = true
				if readErr != nil {
					return nil, readErr
				}
				return Links{}, nil
			},
			subscribe: func(ch chan<- netlink.AddrUpdate, _ <-chan struct{}) error {
				updates = ch
				return subscribeErr
			},
		}
		expect := func(when string, wantRead bool) {
			t.Helper()
			synctest.Wait()
			wasRead = false
			if _, err := c.get(t.Context()); wasRead != wantRead || !errors.Is(err, readErr) {
				t.Errorf("%s: read = %t, error %v; want %t, %v", when, wasRead, err, wantRead, readErr)
			}
		}

		expect("at first", true)
		expect("without a change", false)
		updates <- netlink.AddrUpdate{}
		expect("after a change", true)
		expect("without another change", false)

		time.Sleep(maxCacheAge)
		readErr = errors.New("interrupted")
		expect("after the maximum age", true)
		readErr = nil
		expect("after an error", true)

		close(updates)
		expect("after lost notifications", true)
		expect("with the new subscription", false)

		close(updates)
		subscribeErr = errors.New("too many open files")
		expect("without a subscription", true)
		expect("still without a subscription", true)
	})
}
