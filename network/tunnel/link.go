package tunnel

import (
	"fmt"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const tunDevice = "/dev/net/tun"

// AddLink creates a link for a tunnel to serve.
func AddLink(name string) error {
	f, err := openDevice()
	if err != nil {
		return err
	}
	defer f.Close()

	err = attach(f, name)
	if err == nil { // any user could attach to a link without an owner, and read its packets
		err = unix.IoctlSetInt(int(f.Fd()), unix.TUNSETOWNER, os.Geteuid())
	}
	if err == nil {
		err = unix.IoctlSetInt(int(f.Fd()), unix.TUNSETPERSIST, 1)
	}
	if err != nil {
		return fmt.Errorf("create a TUN link: %w", err)
	}
	return nil
}

// Serves reports whether AddLink has created a link. That of the program wireguard-go is not persistent.
func Serves(l netlink.Link) bool {
	tun, ok := l.(*netlink.Tuntap)
	return ok && !tun.NonPersist
}

// openDevice opens the TUN device. os.Open would add it to the poller, which works only after attach.
func openDevice() (*os.File, error) {
	fd, err := unix.Open(tunDevice, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: tunDevice, Err: err}
	}
	return os.NewFile(uintptr(fd), tunDevice), nil
}

// attach makes an open device the reader of a link, which it creates if necessary. That also applies to the copies of
// the descriptor that other processes have inherited.
func attach(device *os.File, name string) error {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	return unix.IoctlIfreq(int(device.Fd()), unix.TUNSETIFF, request)
}
