package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/drover-io/drover/network"
)

const (
	forwardSysctl = "/proc/sys/net/ipv4/ip_forward"
	// redirectsSysctl is overwritten by the kernel whenever forwarding is switched.
	redirectsSysctl = "/proc/sys/net/ipv4/conf/all/accept_redirects"
	bootIDFile      = "/proc/sys/kernel/random/boot_id"
	// forwardingMarker is a file that exists if the agent has enabled forwarding. It contains the boot ID and the
	// previous value of redirectsSysctl.
	forwardingMarker = "forwarding"
	// forwardingLinksFile lists the links that the machine had at that time. Earlier releases do not write it.
	forwardingLinksFile = "forwarding-links"
)

func readValue(path string) string {
	text, _ := os.ReadFile(path) // "" matches none of the expected values
	return strings.TrimSpace(string(text))
}

// recordForwardingOff writes forwardingMarker to dir if IP forwarding is off. It is called before the pod network
// enables forwarding.
func recordForwardingOff(dir string) error {
	if readValue(forwardSysctl) != "0" {
		return nil
	}

	links, err := network.ForeignLinks()
	marker := readValue(bootIDFile) + " " + readValue(redirectsSysctl) + "\n"
	return errors.Join(err,
		os.WriteFile(filepath.Join(dir, forwardingLinksFile), []byte(strings.Join(links, "\n")), 0o600),
		os.WriteFile(filepath.Join(dir, forwardingMarker), []byte(marker), 0o600))
}

// ownsForwarding reports whether the agent has enabled forwarding since boot, and returns the links that the machine
// had then. An administrator takes it over by enabling it in a sysctl.d(5) file below root.
func ownsForwarding(dir, root string) (links []string, owns bool) {
	boot, _, ok := strings.Cut(readValue(filepath.Join(dir, forwardingMarker)), " ")
	if !ok || boot != readValue(bootIDFile) || forwardingConfigured(root) != "" {
		return nil, false
	}
	return strings.Fields(readValue(filepath.Join(dir, forwardingLinksFile))), true
}

// forwardingTraces returns the IP forwarding setting if the agent has enabled it since boot. The setting is kept if a
// program that started later, such as Docker, may depend on it.
func forwardingTraces(dir string) []Trace {
	const kind, name = "sysctl", "net.ipv4.ip_forward"
	marker := filepath.Join(dir, forwardingMarker)
	boot, redirects, ok := strings.Cut(readValue(marker), " ")
	if !ok || boot != readValue(bootIDFile) || readValue(forwardSysctl) != "1" {
		return nil
	}
	if file := forwardingConfigured("/"); file != "" {
		return []Trace{keptTrace(kind, name, file+" sets it")}
	}
	if links := network.ForeignVirtualLinks(); len(links) > 0 {
		return []Trace{keptTrace(kind, name, "Drover turned it on, but "+links[0]+" may need it")}
	}
	return []Trace{{Kind: kind, Name: name, Remove: func(context.Context) error {
		err := errors.Join(os.WriteFile(forwardSysctl, []byte("0"), 0),
			os.WriteFile(redirectsSysctl, []byte(redirects), 0))
		if err != nil {
			return err
		}
		return os.Remove(marker)
	}}}
}

var forwardingOn = regexp.MustCompile(`(?m)^\s*-?net[./]ipv4[./](ip_forward|conf[./]all[./]forwarding)\s*=\s*1\s*$`)

// forwardingConfigured returns a sysctl.d(5) file that enables forwarding, or "" if there is none.
func forwardingConfigured(root string) string {
	for _, pattern := range []string{"etc/sysctl.conf", "etc/sysctl.d/*.conf", "run/sysctl.d/*.conf",
		"usr/local/lib/sysctl.d/*.conf", "usr/lib/sysctl.d/*.conf"} {
		files, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are valid
		for _, file := range files {
			if forwardingOn.MatchString(readValue(file)) {
				return file
			}
		}
	}
	return ""
}
