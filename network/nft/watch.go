package nft

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"

	"golang.org/x/sys/unix"
)

// Foreign is a transaction of another program.
type Foreign struct {
	Program string // "": too much happened at once for the kernel to say what
	PID     int
	Tables  []string // that it changed
}

// String names the program.
func (f Foreign) String() string {
	if f.Program == "" {
		return "another program"
	}
	return fmt.Sprintf("%s (process %d)", f.Program, f.PID)
}

// Watch is the transactions of others than c from now on, until ctx ends.
func (c *Conn) Watch(ctx context.Context) (iter.Seq[Foreign], error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	events := os.NewFile(uintptr(fd), "nftables events")
	// Where it is not to be had, more transactions are told without their program.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20)
	group := &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)}
	if err := unix.Bind(fd, group); err != nil {
		return nil, errors.Join(os.NewSyscallError("bind", err), events.Close())
	}
	context.AfterFunc(ctx, func() { _ = events.Close() })
	return func(yield func(Foreign) bool) {
		buf := make([]byte, 1<<16)
		var now Foreign
		for ctx.Err() == nil {
			n, err := events.Read(buf)
			if errors.Is(err, unix.ENOBUFS) {
				now = Foreign{}
				if !yield(Foreign{}) {
					return
				}
				continue
			}
			if err != nil {
				return
			}
			for m, err := range messages(buf[:n]) {
				if err != nil || m.port == c.port {
					continue
				}
				if m.kind != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWGEN {
					if table := name(find(m.attrs, 1)); len(now.Tables) == 0 || now.Tables[len(now.Tables)-1] != table {
						now.Tables = append(now.Tables, table)
					}
					continue
				}
				now.PID = int(number(find(m.attrs, unix.NFTA_GEN_PROC_PID)))
				now.Program = name(find(m.attrs, unix.NFTA_GEN_PROC_NAME))
				if len(now.Tables) > 0 && !yield(now) {
					return
				}
				now = Foreign{}
			}
		}
	}, nil
}

// ForeignCommits returns a number that rises by one with each transaction of others than c. It costs one request, and
// unlike Watch it cannot miss any.
func (c *Conn) ForeignCommits() (uint32, error) {
	for m, err := range c.ask(message(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETGEN, 0, 0)) {
		return number(find(m.attrs, unix.NFTA_GEN_ID)) - c.commits, err
	}
	return 0, errors.New("the kernel did not respond")
}
