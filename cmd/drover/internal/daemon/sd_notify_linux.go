package daemon

import (
	"fmt"
	"net"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// notifier reports the state of the agent to a service manager by sd_notify(3), if NOTIFY_SOCKET is set.
type notifier struct {
	socket string
	log    hclog.Logger
}

func newNotifier(getenv func(string) string, log hclog.Logger) *notifier {
	return &notifier{socket: getenv("NOTIFY_SOCKET"), log: log}
}

// ready reports that the API is serving, or that a reload has finished.
func (n *notifier) ready() { n.notify("READY=1\nSTATUS=serving") }

// waiting reports that the agent is waiting for its data. It counts as started, because the boot would otherwise wait
// for the agent, and so would a later unit that mounts the disk.
func (n *notifier) waiting(reason string) { n.notify("READY=1\nSTATUS=waiting: " + reason) }

// reloading reports the start of a reload. The caller must call ready afterwards, even if the reload fails.
func (n *notifier) reloading() {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		return // cannot fail on Linux
	}
	n.notify(fmt.Sprintf("RELOADING=1\nMONOTONIC_USEC=%d", now.Nano()/1000))
}

// stoppingTasks reports that the machine is shutting down. STOPPING=1 would start the unit's stop timeout.
func (n *notifier) stoppingTasks() { n.notify("STATUS=stopping tasks for a shutdown") }

// stopping reports that the agent is about to exit.
func (n *notifier) stopping() { n.notify("STOPPING=1\nSTATUS=stopping") }

func (n *notifier) notify(state string) {
	if n.socket == "" {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: n.socket, Net: "unixgram"})
	if err == nil {
		_, err = conn.Write([]byte(state))
		_ = conn.Close() // the datagram was sent
	}
	if err != nil {
		n.log.Warn("failed to notify the service manager", "socket", n.socket, "error", err)
	}
}
