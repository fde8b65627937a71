package edge

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

var errOtherAgent = errors.New("a machine has one such address: run one agent on each machine, or this one in a " +
	"network namespace of its own")

// taken says in whose way we are when an address cannot be listened at.
func taken(err error, at netip.AddrPort) error {
	var op *net.OpError
	if !errors.As(err, &op) || !errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	who := holder(op.Net, at)
	if at.Port() != namesPort {
		who = strings.Replace(who, processName, processName+" of another agent", 1)
		return fmt.Errorf("%s has port %d (%s): stop it, or give it another port", cmp.Or(who, "a program"), at.Port(),
			op.Net)
	}
	if strings.HasPrefix(who, processName) {
		return fmt.Errorf("%s of another agent answers names at %s already, and %w", who, at.Addr(), errOtherAgent)
	}
	if who == "" {
		who = "a program"
	}
	return fmt.Errorf("%s has port %d of %s (%s): stop it, or have it listen at its own addresses alone", who,
		at.Port(), at.Addr(), op.Net)
}

// holder names the program that listens at an address, or at all; "" when it cannot be found.
func holder(network string, at netip.AddrPort) string {
	for _, table := range []string{network, network + "6"} {
		text, err := os.ReadFile("/proc/self/net/" + table)
		if err != nil {
			continue
		}
		for line := range bytes.Lines(text) {
			// sl local_address rem_address st tx_queue:rx_queue tr:tm->when retrnsmt uid timeout inode …
			f := strings.Fields(string(line))
			if len(f) < 10 || network == "tcp" && f[3] != "0A" {
				continue
			}
			if local, ok := kernelAddr(f[1]); ok && local.Port() == at.Port() &&
				(local.Addr() == at.Addr() || local.Addr().IsUnspecified() || !at.Addr().IsValid()) {
				if who := owner(f[9]); who != "" {
					return who
				}
			}
		}
	}
	return ""
}

// kernelAddr reads an address as the kernel prints it: 32-bit words in hexadecimal, in the machine's byte order.
func kernelAddr(text string) (netip.AddrPort, bool) {
	host, port, _ := strings.Cut(text, ":")
	var raw []byte
	for i := 0; i+8 <= len(host); i += 8 {
		word, err := strconv.ParseUint(host[i:i+8], 16, 32)
		if err != nil {
			return netip.AddrPort{}, false
		}
		raw = binary.NativeEndian.AppendUint32(raw, uint32(word))
	}
	addr, ok := netip.AddrFromSlice(raw)
	n, err := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(addr.Unmap(), uint16(n)), ok && err == nil
}

// owner names the process that has a socket: the edge where an agent has it, too.
func owner(inode string) (who string) {
	fds, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is good
	for _, fd := range fds {
		if to, err := os.Readlink(fd); err != nil || to != "socket:["+inode+"]" {
			continue
		}
		dir := filepath.Dir(filepath.Dir(fd))
		name, err := os.ReadFile(filepath.Join(dir, "comm"))
		if err != nil {
			continue
		}
		who = fmt.Sprintf("%s (process %s)", strings.TrimSpace(string(name)), filepath.Base(dir))
		if strings.HasPrefix(who, processName) {
			break
		}
	}
	return who
}
