package nft

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"

	"golang.org/x/sys/unix"
)

// Foreign describes a transaction of another program.
type Foreign struct {
	Program string // "" if notifications were lost
	PID     int
	Tables  []string // the tables that it changed
}

// String describes the program.
func (f Foreign) String() string {
	if f.Program == "" {
		return "another program"
	}
	return fmt.Sprintf("%s (process %d)", f.Program, f.PID)
}

// Watch yields the transactions of all other connections from now on, until ctx is canceled.
func (c *Conn) Watch(ctx context.Context) (iter.Seq[Foreign], error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	events := os.NewFile(uintptr(fd), "nftables events")
	// If this fails, notifications are lost more often, and those transactions are reported without a program.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20)
	group := &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)}
	if err := unix.Bind(fd, group); err != nil {
		return nil, errors.Join(os.NewSyscallError("bind", err), events.Close())
	}
	context.AfterFunc(ctx, func() { _ = events.Close() })
	return func(yield func(Foreign) bool) {
		buf := make([]byte, 1<<16)
		var commit Foreign
		for ctx.Err() == nil {
			n, err := events.Read(buf)
			if errors.Is(err, unix.ENOBUFS) {
				commit = Foreign{}
				if !yield(Foreign{}) {
					return
				}
				continue
			}
			if err != nil {
				return
			}
			for m, err := range parseMessages(buf[:n]) {
				if err != nil || m.port == c.port {
					continue
				}
				if m.kind != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWGEN {
					if table := parseString(findAttr(m.attrs, 1)); len(commit.Tables) == 0 ||
						commit.Tables[len(commit.Tables)-1] != table {
						commit.Tables = append(commit.Tables, table)
					}
					continue
				}
				commit.PID = int(parseUint32(findAttr(m.attrs, unix.NFTA_GEN_PROC_PID)))
				commit.Program = parseString(findAttr(m.attrs, unix.NFTA_GEN_PROC_NAME))
				if len(commit.Tables) > 0 && !yield(commit) {
					return
				}
				commit = Foreign{}
			}
		}
	}, nil
}

// ForeignCommits returns a number that increases by one with each transaction of another connection. It costs one
// request, and unlike Watch it cannot miss any.
func (c *Conn) ForeignCommits() (uint32, error) {
	for m, err := range c.query(message(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETGEN, 0, 0)) {
		return parseUint32(findAttr(m.attrs, unix.NFTA_GEN_ID)) - c.commits, err
	}
	return 0, errors.New("the kernel did not respond")
}
