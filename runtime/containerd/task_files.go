package containerd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

const (
	resolvConf   = "/etc/resolv.conf"
	hostsFile    = "/etc/hosts"
	hostnameFile = "/etc/hostname"
	stdinName    = "stdin"
	accountsName = "accounts" // see setUser
)

// filesDir returns the directory of a container's generated /etc files, staged mounts and stdin pipe. Tasks cannot see
// it.
func (d *Driver) filesDir(id string) string {
	dir := d.cfg.dir()
	if !filepath.IsAbs(dir) { // Config.DataDir is optional, and mounts need absolute paths
		dir = stateDir(dir)
	}
	return filepath.Join(dir, "tasks", id)
}

// etcFiles returns the mounts of the name resolution files in /etc: the node's, or generated ones if the task needs
// different content.
func (d *Driver) etcFiles(id string, spec runtime.TaskSpec, o taskconfig.Options) ([]specs.Mount, error) {
	generated := map[string]string{}
	if len(o.ExtraHosts) > 0 || o.Hostname != "" || spec.Address != "" {
		generated[hostsFile] = hostsText(readText(hostsFile), spec, o)
	}
	switch {
	case spec.ResolvConf != "" && o.DNS.Servers == nil:
		generated[resolvConf] = resolvText(spec.ResolvConf, o.DNS)
	case o.DNS.Servers != nil || o.DNS.Search != nil || o.DNS.Options != nil:
		generated[resolvConf] = resolvText(readText(resolvConf), o.DNS)
	}
	if o.Hostname != "" {
		generated[hostnameFile] = o.Hostname + "\n"
	}
	var list []specs.Mount
	for _, path := range []string{resolvConf, hostsFile, hostnameFile} {
		source := path
		if text, ok := generated[path]; ok {
			source = filepath.Join(d.filesDir(id), filepath.Base(path))
			if err := writeTaskFile(source, text); err != nil {
				return nil, fmt.Errorf("create %s of container %s: %w", path, id, err)
			}
		}
		if fi, err := os.Stat(source); err == nil && fi.Mode().IsRegular() {
			list = append(list, bind(source, path, "ro", "nosuid", "nodev", "noexec"))
		}
	}
	return list, nil
}

func writeTaskFile(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return err
	}
	return os.Chmod(path, 0o644) // regardless of the umask, so that the task's user can read it
}

func readText(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return string(b)
}

// hostsText returns the node's /etc/hosts with the task's entries added. For a task with its own IP address, the node's
// loopback entries are replaced. With docker_defaults, all are, because they would hide the names of services.
func hostsText(host string, spec runtime.TaskSpec, o taskconfig.Options) string {
	address, domain := spec.Address, cmp.Or(o.Domainname, spec.Domain)
	if o.DockerDefaults && address != "" {
		host = ""
	}

	var b strings.Builder
	own := cmp.Or(address, spec.NodeAddress, "127.0.1.1")
	if address != "" {
		b.WriteString("127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n")
	}
	if o.Hostname != "" && domain != "" { // the first name of the first matching line is the full host name
		fmt.Fprintf(&b, "%s\t%s.%s %[2]s\n", own, o.Hostname, domain)
	}
	for line := range strings.Lines(host) {
		entry, _, _ := strings.Cut(strings.TrimSpace(line), "#")
		fields := strings.Fields(entry)
		if address != "" && (len(fields) == 0 || net.ParseIP(fields[0]).IsLoopback()) {
			continue
		}
		b.WriteString(strings.TrimSuffix(line, "\n") + "\n")
	}
	for _, h := range o.ExtraHosts {
		fmt.Fprintf(&b, "%s\t%s\n", h.Address, h.Name)
	}
	if o.Hostname != "" && domain == "" { // programs resolve their own host name
		fmt.Fprintf(&b, "%s\t%s\n", own, o.Hostname)
	}
	return b.String()
}

// resolvText returns the node's resolv.conf with the task's settings applied.
func resolvText(host string, dns taskconfig.DNSOption) string {
	var b strings.Builder
	for line := range strings.Lines(host) {
		f := strings.Fields(line)
		if len(f) < 2 || strings.HasPrefix(f[0], "#") || strings.HasPrefix(f[0], ";") {
			continue
		}
		var replaced bool
		switch f[0] {
		case "nameserver":
			replaced = dns.Servers != nil
		case "search", "domain":
			replaced = dns.Search != nil
		case "options":
			replaced = dns.Options != nil
		}
		if !replaced {
			b.WriteString(strings.TrimRight(line, "\n") + "\n")
		}
	}
	for _, s := range dns.Servers {
		b.WriteString("nameserver " + s + "\n")
	}
	if len(dns.Search) > 0 {
		b.WriteString("search " + strings.Join(dns.Search, " ") + "\n")
	}
	if len(dns.Options) > 0 {
		b.WriteString("options " + strings.Join(dns.Options, " ") + "\n")
	}
	return b.String()
}

// openStdin creates a named pipe that is never closed, so that a task that reads its standard input blocks instead of
// seeing EOF.
func (d *Driver) openStdin(id string) (string, error) {
	path := filepath.Join(d.filesDir(id), stdinName)
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = unix.Mkfifo(path, 0o600)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return "", fmt.Errorf("create standard input of container %s: %w", id, err)
	}
	return path, nil
}

// removeFiles removes the container's filesDir. It never empties a mount point, which may still be mounted.
func (d *Driver) removeFiles(s *session, id string) error {
	dir := d.filesDir(id)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("remove files of container %s: %w", id, err)
	}
	if err := d.unstage(s, id); err != nil {
		return err
	}
	errs := []error{os.RemoveAll(filepath.Join(dir, accountsName))}
	for _, e := range entries {
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	if err := errors.Join(append(errs, os.Remove(dir))...); err != nil {
		return fmt.Errorf("remove files of container %s: %w", id, err)
	}
	return nil
}
