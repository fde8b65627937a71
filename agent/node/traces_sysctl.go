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
	// forwardingNote exists if the agent has turned forwarding on. It has the boot ID and the value of redirectsSysctl.
	forwardingNote = "forwarding"
)

func readValue(path string) string {
	text, _ := os.ReadFile(path) // "" matches no value that is looked for
	return strings.TrimSpace(string(text))
}

// noteForwarding records in a directory that IP forwarding is off. The pod network is about to turn it on.
func noteForwarding(dir string) error {
	if readValue(forwardSysctl) != "0" {
		return nil
	}
	return os.WriteFile(filepath.Join(dir, forwardingNote),
		[]byte(readValue(bootIDFile)+" "+readValue(redirectsSysctl)+"\n"), 0o600)
}

// forwardingTraces is IP forwarding, if the agent has turned it on since the machine booted. A program that started
// later, such as Docker, found it on and may depend on it.
func forwardingTraces(dir string) []Trace {
	const kind, name = "sysctl", "net.ipv4.ip_forward"
	note := filepath.Join(dir, forwardingNote)
	boot, redirects, ok := strings.Cut(readValue(note), " ")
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
		return os.Remove(note)
	}}}
}

var forwardingOn = regexp.MustCompile(`(?m)^\s*-?net[./]ipv4[./](ip_forward|conf[./]all[./]forwarding)\s*=\s*1\s*$`)

// forwardingConfigured returns a file of sysctl.d(5) that turns forwarding on, "" if there is none.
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
