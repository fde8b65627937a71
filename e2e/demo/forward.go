package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"

	"github.com/drover-io/drover/e2e/testbed"
)

// forwardArg is the word by which the demo is told to lead browsers on this machine to a node that it keeps.
const forwardArg = "forward"

// startForward starts a process that outlives the demo: a port of this machine's loopback leads to a node's API. The
// demo itself runs in the nodes' network, and its parent in the machine's.
func startForward(n *testbed.Node) (addr string, pid int, err error) {
	r, w, err := os.Pipe()
	if err != nil {
		return "", 0, err
	}
	defer r.Close()
	cmd := exec.Command("/proc/self/exe", forwardArg, fmt.Sprintf("/proc/%d/ns/net", os.Getppid()), n.HostPort())
	cmd.ExtraFiles = []*os.File{w}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = errors.Join(cmd.Start(), w.Close())
	if err != nil {
		return "", 0, err
	}
	if _, err = fmt.Fscan(r, &addr); err != nil {
		return "", 0, fmt.Errorf("lead a port of this machine to %s: %w", n.Name, err)
	}
	return addr, cmd.Process.Pid, nil
}

// forward is that process. It says its address at descriptor 3.
func forward(network, to string) error {
	var l net.Listener
	err := testbed.Within(network, func() (err error) {
		if l, err = net.Listen("tcp4", "127.0.0.1:4646"); errors.Is(err, syscall.EADDRINUSE) {
			l, err = net.Listen("tcp4", "127.0.0.1:0")
		}
		return err
	})
	if err != nil {
		return err
	}
	ready := os.NewFile(3, "ready")
	if _, err := fmt.Fprintln(ready, l.Addr()); err != nil {
		return err
	}
	if err := ready.Close(); err != nil {
		return err
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		serving.Go(func() { pass(c, to) })
	}
}

// pass carries the bytes of one connection until both sides have ended it.
func pass(c net.Conn, to string) {
	defer c.Close()
	n, err := net.Dial("tcp4", to)
	if err != nil {
		return // the browser sees that nobody answers
	}
	defer n.Close()
	var back sync.WaitGroup
	back.Go(func() {
		_, _ = io.Copy(c, n) // who hangs up ends it
		_ = c.(*net.TCPConn).CloseWrite()
	})
	_, _ = io.Copy(n, c)
	_ = n.(*net.TCPConn).CloseWrite()
	back.Wait()
}
