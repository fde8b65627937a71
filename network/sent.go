package network

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netns"

	"github.com/drover-io/drover/internal/proc"
)

// HasSent reports whether a program has ever sent TCP data or a UDP datagram in the network namespace at path, on any
// interface. A connection that was refused, or that nobody has accepted, does not count.
func HasSent(path string) (bool, error) {
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return false, fmt.Errorf("open the network namespace at %s: %w", path, err)
	}
	defer ns.Close()

	var netstat, snmp, snmp6 []byte
	var errs [4]error
	proc.RunLocked(func() {
		if errs[0] = netns.Set(ns); errs[0] == nil {
			netstat, errs[1] = os.ReadFile("/proc/thread-self/net/netstat")
			snmp, errs[2] = os.ReadFile("/proc/thread-self/net/snmp")
			snmp6, errs[3] = os.ReadFile("/proc/thread-self/net/snmp6")
		}
	})

	hasIPv6 := !errors.Is(errs[3], fs.ErrNotExist)
	if !hasIPv6 {
		errs[3] = nil
	}
	if err := errors.Join(errs[:]...); err != nil {
		return false, fmt.Errorf("read the counters of the network namespace at %s: %w", path, err)
	}

	// A counter that is missing does not count as zero.
	sentTCP := counter(string(netstat), "TcpExt:", "TCPOrigDataSent") != "0"
	sentUDP := counter(string(snmp), "Udp:", "OutDatagrams") != "0"
	sentUDP6 := hasIPv6 && !strings.Contains(strings.Join(strings.Fields(string(snmp6)), " "), "Udp6OutDatagrams 0 ")
	return sentTCP || sentUDP || sentUDP6, nil
}

// counter returns a value of /proc/net/snmp or netstat, or "". Each section has a line of names and one of values.
func counter(text, section, name string) string {
	column := -1
	for line := range strings.Lines(text) {
		switch fields := strings.Fields(line); {
		case len(fields) == 0 || fields[0] != section:
		case column < 0:
			column = slices.Index(fields, name)
		case column < len(fields):
			return fields[column]
		}
	}
	return ""
}
