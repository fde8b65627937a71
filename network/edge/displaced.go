package edge

import (
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/network/hostports"
)

// displacedExitTimeout limits the wait for a killed edge to release its sockets.
const displacedExitTimeout = 5 * time.Second

// killDisplaced kills an edge whose directory has been covered by a mount. No agent can reach its control socket, and
// its user cannot look up the path to notice that.
func (p *Process) killDisplaced(ctx context.Context) {
	if p.sockets[p.cfg.dnsAddrs()[0]] != nil {
		return
	}
	holders := func() []hostports.Socket {
		// If this fails, opening the socket reports the conflict.
		sockets, _ := hostports.Blocking([]hostports.Port{p.cfg.dnsAddrs()[0].port()}, p.cfg.Addr.Addr())
		return sockets
	}

	killed := false
	for _, l := range hostports.Identify(holders()) {
		if slices.ContainsFunc(l.Processes, func(x hostports.Process) bool { return !p.isDisplaced(x) }) {
			continue // it belongs to another program, or to another agent
		}
		for _, x := range slices.Compact(l.Processes) {
			p.cfg.Log.Warn("replacing drover edge: its directory was replaced", "process", x.PID)
			killed = syscall.Kill(x.PID, syscall.SIGKILL) == nil || killed
		}
	}

	ctx, cancel := context.WithTimeout(ctx, displacedExitTimeout)
	defer cancel()
	for killed && len(holders()) > 0 {
		if pause.For(ctx, 10*time.Millisecond) != nil {
			return
		}
	}
}

// isDisplaced reports whether a process is an edge that has another directory open at the path of this agent's.
func (p *Process) isDisplaced(x hostports.Process) bool {
	fd := fmt.Sprintf("/proc/%d/fd/%d", x.PID, daemon.DirFD)
	if path, err := os.Readlink(fd); err != nil || x.Name != processName || path != daemon.CurrentPath(p.dir) {
		return false
	}

	its, err := os.Stat(fd)
	own, ownErr := p.dir.Stat()
	return err == nil && ownErr == nil && !os.SameFile(its, own)
}
