package agent

import (
	"context"
	"net"
	"syscall"
	"testing"

	"github.com/drover-io/drover/config"
)

// listenRecorder is a Network on which all ports are in use.
type listenRecorder struct {
	Network
	attempts int
}

func (n *listenRecorder) Listen(context.Context, string) (net.Listener, error) {
	n.attempts++
	return nil, syscall.EADDRINUSE
}

func TestChallengesLeavePortOfOtherProgram(t *testing.T) {
	for foreign, want := range map[int]int{80: 0, 443: 1} {
		network := &listenRecorder{}
		a := &Agent{cfg: config.Default(), network: network}
		a.listenForChallenges(t.Context(), nil, func(port int) bool { return port == foreign })

		if network.attempts != want {
			t.Errorf("with port %d left to a program: %d attempts to listen, want %d", foreign, network.attempts, want)
		}
	}
}
