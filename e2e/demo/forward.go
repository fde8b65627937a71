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

// forwardArg is the subcommand that forwards a local port to a node of a cluster left running by KEEP=1.
const forwardArg = "forward"

// startForward starts a process that outlives the demo and forwards a port on the host's loopback interface to a node's
// API. The demo runs in the nodes' network namespace, and its parent in the host's.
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
		return "", 0, fmt.Errorf("forward a local port to %s: %w", n.Name, err)
	}
	return addr, cmd.Process.Pid, nil
}

// forward is the main function of the forwarding process. It writes its listen address to file descriptor 3.
func forward(network, to string) error {
	var l net.Listener
	err := testbed.InNetNS(network, func() (err error) {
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
		serving.Go(func() { proxyConn(c, to) })
	}
}

// proxyConn copies data between c and a new connection to addr until both sides have closed.
func proxyConn(c net.Conn, addr string) {
	defer c.Close()
	backend, err := net.Dial("tcp4", addr)
	if err != nil {
		return // the browser sees a closed connection
	}
	defer backend.Close()
	var back sync.WaitGroup
	back.Go(func() {
		_, _ = io.Copy(c, backend) // an error means that one side hung up
		_ = c.(*net.TCPConn).CloseWrite()
	})
	_, _ = io.Copy(backend, c)
	_ = backend.(*net.TCPConn).CloseWrite()
	back.Wait()
}
