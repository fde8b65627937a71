package network

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/state"
)

// ErrKernel is wrapped by the errors of Trouble that are not caused by missing privileges.
var ErrKernel = errors.New("install the kernel modules vxlan and nf_tables, and reboot if the kernel was upgraded")

// Trouble is a preflight check. It returns an error if this machine cannot give allocations their own IP addresses. It
// tries each kernel feature in a temporary network namespace.
func Trouble() (err error) {
	proc.RunLocked(func() {
		if err = unix.Unshare(unix.CLONE_NEWNET); err != nil {
			err = fmt.Errorf("create a network namespace: %w", err)
			return
		}
		err = probeKernelFeatures()
	})
	if errors.Is(err, unix.EPERM) {
		return fmt.Errorf("the agent is not permitted to set up networks: run it as root (%w)", err)
	}
	if errors.Is(err, unix.EROFS) || errors.Is(err, unix.EACCES) || err == nil { // /proc/sys in a container
		return err
	}
	return fmt.Errorf("%w; %w", err, ErrKernel)
}

func probeKernelFeatures() error {
	loopback := netip.MustParseAddr("127.0.0.1")
	cfg := Config{Range: netip.MustParsePrefix(state.DefaultPodRange), Number: 1, HostIP: loopback, MTU: 1500}
	if err := enableForwarding(); err != nil {
		return err
	}
	if err := addOverlay(cfg.podMTU()); err != nil {
		return fmt.Errorf("create a VXLAN-GPE link: %w", err)
	}
	r, err := openRuleset(cfg)
	if err != nil {
		return err
	}
	endpoint := state.Endpoint{Node: 1, Slot: 1, Listen: 80, Port: 80}
	services := []state.NetService{{Number: 1, Endpoints: []state.Endpoint{endpoint}},
		{Number: 2, Sticky: true, Endpoints: []state.Endpoint{endpoint, endpoint}}}
	return errors.Join(r.apply(computeDesired(cfg, &state.NetTable{Services: services}, nil)), r.conn.Close())
}
