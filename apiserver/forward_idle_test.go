package apiserver

import (
	"testing"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestLeaderIsCheckedOftenOnlyForWaitingHops(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var h hops
		idle := h.checkInterval()
		h.add("addr", "leader", nil)
		if busy := h.checkInterval(); idle != pause.Resolution || busy != leaderCheckInterval {
			t.Errorf("the interval is %s without hops and %s with one", idle, busy)
		}
	})
}
