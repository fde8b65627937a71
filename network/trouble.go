package network

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/thread"
	"github.com/drover-io/drover/state"
)

// ErrKernel is wrapped by an error of Trouble that is not caused by missing privileges.
var ErrKernel = errors.New("install the kernel modules vxlan and nf_tables, and reboot if the kernel was upgraded")

// Trouble says why this machine cannot give allocations addresses of their own; nil when it can. It tries everything
// in a network namespace that is gone afterwards.
func Trouble() (err error) {
	thread.Own(func() {
		if err = unix.Unshare(unix.CLONE_NEWNET); err != nil {
			err = fmt.Errorf("make a network namespace: %w", err)
			return
		}
		err = try()
	})
	if errors.Is(err, unix.EPERM) {
		return fmt.Errorf("the agent may not set up networks: run it as root (%w)", err)
	}
	if errors.Is(err, unix.EROFS) || errors.Is(err, unix.EACCES) || err == nil { // /proc/sys of a container
		return err
	}
	return fmt.Errorf("%w; %w", err, ErrKernel)
}

func try() error {
	loopback := netip.MustParseAddr("127.0.0.1")
	cfg := Config{Range: netip.MustParsePrefix(state.DefaultPodRange), Number: 1, HostIP: loopback, MTU: 1500}
	if err := forward(); err != nil {
		return err
	}
	if err := addOverlay(cfg.podMTU()); err != nil {
		return fmt.Errorf("make a link of the kind VXLAN-GPE to other nodes: %w", err)
	}
	k, err := openKernel(cfg)
	if err != nil {
		return err
	}
	here := state.Endpoint{Node: 1, Slot: 1, Listen: 80, Port: 80}
	services := []state.NetService{{Number: 1, Endpoints: []state.Endpoint{here}},
		{Number: 2, Sticky: true, Endpoints: []state.Endpoint{here, here}}}
	return errors.Join(k.apply(want(cfg, &state.NetTable{Services: services}, nil)), k.conn.Close())
}
