package edge

import (
	"context"
	"errors"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// standBy delays the first start of the edge until it has work, or ctx is canceled. The DNS sockets are open in the
// meantime, so the first query waits in them.
func (p *Process) standBy(ctx context.Context) {
	if p.Placed() { // an edge may be running, and have the sockets
		return
	}

	if p.prepareMonitoring() != nil || !p.canLaunch() { // starting the edge reports the error
		return
	}

	resolvers := newUpstream(p.cfg.ResolvConf, "53", p.cfg.Addr.Addr(), nil)
	defer resolvers.close()

	for ctx.Err() == nil && p.currentView().Unused {
		p.syncSockets()
		onlyDNS := len(p.listenFailures) == 0 && len(p.sockets) == len(p.cfg.dnsAddrs())
		if !onlyDNS || resolvers.load() != nil { // the edge reports a broken resolv.conf
			return
		}

		if queried, err := p.awaitQuery(ctx); queried || err != nil { // without polling, only the edge can notice one
			return
		}
	}
}

// canLaunch reports whether the edge's user can execute the binary.
func (p *Process) canLaunch() bool {
	cmd := p.daemon().Cmd("probe")
	if cmd.Start() != nil {
		return false
	}

	_ = cmd.Process.Kill() // or it exits, because the argument is invalid
	_ = cmd.Wait()
	return true
}

// prepareMonitoring provides the counters and the access log of an edge that has served nothing yet. It must not be
// called while an edge may be running, whose counters would appear to have been reset.
func (p *Process) prepareMonitoring() error {
	p.mu.Lock()
	p.status.child.Panics = map[string]uint64{"dns": 0, "edge": 0, "ingress": 0}
	p.status.child.Rejected = map[string]uint64{"dns": 0, "ingress": 0}
	p.mu.Unlock()

	if err := p.openDir(); err != nil {
		return err
	}
	defer p.dir.Close()

	access, err := p.openAccessLog()
	if err != nil {
		return err
	}
	return access.Close()
}

// awaitQuery reports whether a socket becomes readable before the view changes, ctx is canceled or statusInterval
// passes. It reads nothing, because only the edge may parse packets.
func (p *Process) awaitQuery(ctx context.Context) (bool, error) {
	interrupted, interrupt, err := os.Pipe()
	if err != nil {
		return false, err
	}
	defer interrupted.Close()

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() {
		defer interrupt.Close()
		select {
		case <-ctx.Done():
		case <-p.wakeup:
		}
	})

	fds := []unix.PollFd{{Fd: int32(interrupted.Fd()), Events: unix.POLLIN}}
	for _, f := range p.sockets {
		fds = append(fds, unix.PollFd{Fd: int32(f.Fd()), Events: unix.POLLIN})
	}
	ready, err := unix.Poll(fds, int(statusInterval.Milliseconds()))
	if errors.Is(err, unix.EINTR) {
		return false, nil
	}
	if fds[0].Revents != 0 {
		ready--
	}
	return ready > 0, err
}
