package taskconfig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/internal/values"
)

// hostEntry is a line of /etc/hosts.
type hostEntry struct{ Name, Address string }

// DNSOption holds the job's settings for resolv.conf. A nil field keeps the node's value.
type DNSOption struct{ Servers, Search, Options []string }

// deviceOption is a host device that the container can access.
type deviceOption struct{ Host, Container, Permissions string }

// ulimitOption is a per-process resource limit.
type ulimitOption struct {
	Type       string // for example, RLIMIT_NOFILE
	Soft, Hard uint64
}

// securityOption holds the settings of security_opt.
type securityOption struct {
	NewPrivileges bool // programs may gain privileges, as with setuid
	NoSeccomp     bool
	AppArmor      string // profile; "" means the default
	UnmaskProc    bool   // no paths of /proc are masked
	NoAppArmor    bool
}

// unlimited is the kernel's RLIM_INFINITY.
const unlimited = ^uint64(0)

var (
	hostName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9_.-]{0,61}[a-zA-Z0-9])?$`)
	})
	permission = regexp.MustCompile(`^[rwm]{1,3}$`)
	ulimitName = regexp.MustCompile(`^(core|cpu|data|fsize|locks|memlock|msgqueue|nice|nofile|nproc|rss|rtprio|rttime|sigpending|stack|as)$`)
	// namespacedSysctl matches the kernel parameters that apply to a namespace rather than to the whole node.
	namespacedSysctl = regexp.MustCompile(`^(kernel\.(msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced)|fs\.mqueue\.[a-z_]+|net\.[a-zA-Z0-9_.-]+)$`)
)

func hostNameText(v any) (string, error) {
	name, err := text(v)
	if err == nil && name != "" && !hostName().MatchString(name) {
		err = fmt.Errorf("%q is not a valid host name: use up to 63 letters, digits, '-' and '.'", name)
	}
	return name, err
}

// readExtraHosts decodes "name:address" entries. An IPv6 address may contain more colons and be enclosed in brackets.
func (o *Options) readExtraHosts(v any) error {
	list, err := texts(v)
	if err != nil {
		return err
	}
	for _, entry := range list {
		name, addr, ok := strings.Cut(entry, ":")
		if !ok {
			name, addr, ok = strings.Cut(entry, "=") // Docker's alternative syntax
		}
		addr = strings.TrimSuffix(strings.TrimPrefix(addr, "["), "]")
		if addr == "host-gateway" {
			addr = "127.0.0.1" // the node, if the task shares its network
		}
		if _, err := netip.ParseAddr(addr); err != nil || !ok || !hostName().MatchString(name) {
			return fmt.Errorf("%q must be name:address", entry)
		}
		o.ExtraHosts = append(o.ExtraHosts, hostEntry{name, addr})
	}
	return nil
}

func (o *Options) readDNSServers(v any) (err error) {
	if o.DNS.Servers, err = texts(v); err != nil {
		return err
	}
	for _, s := range o.DNS.Servers {
		if _, err := netip.ParseAddr(s); err != nil {
			return fmt.Errorf("%q is not an IP address", s)
		}
	}
	return nil
}

// readDNSWords decodes a list whose entries become words on one line of resolv.conf.
func (o *Options) readDNSWords(to *[]string) reader {
	return func(v any) (err error) {
		if *to, err = texts(v); err != nil {
			return err
		}
		for _, s := range *to {
			if s == "" || strings.ContainsFunc(s, func(r rune) bool {
				return r <= ' ' || r == 0x7f || r == '#' ||
					r == ';'
			}) {
				return fmt.Errorf("%q must be a single word", s)
			}
		}
		return nil
	}
}

// readPortMap decodes the labels of port_map. The numbers are only validated, because they are applied to the group's
// ports. Old clients send one map per entry.
func (o *Options) readPortMap(v any) error {
	if list, ok := v.([]any); ok && len(list) != 1 {
		var errs []error
		for _, entry := range list {
			errs = append(errs, o.readPortMap(entry))
		}
		return errors.Join(errs...)
	}
	m, err := textMap(v)
	if err != nil {
		return err
	}
	for _, label := range slices.Sorted(maps.Keys(m)) {
		if n, err := strconv.Atoi(m[label]); err != nil || n < 1 || n > 65535 {
			return fmt.Errorf("%s = %q must be a port: 1 to 65535", label, m[label])
		}
		if !slices.Contains(o.Ports, label) {
			o.Ports = append(o.Ports, label)
		}
	}
	return nil
}

func (o *Options) readNetworkMode(v any) error {
	mode, err := text(v)
	switch {
	case err != nil:
		return err
	case mode == "host" || mode == "none" || mode == "bridge":
		o.NetworkMode = mode
	case mode == "" || mode == "default":
	default:
		return fmt.Errorf("%q is not supported: the tasks of a group already share a network; remove the key, or use "+
			"\"bridge\", \"host\" or \"none\"", mode)
	}
	return nil
}

// readMode decodes a namespace mode: "host", one of extra, or the default "private".
func (o *Options) readMode(to *string, extra ...string) reader {
	return func(v any) error {
		mode, err := text(v)
		if err != nil {
			return err
		}
		switch {
		case mode == "" || mode == "private" || mode == "shareable":
			*to = ""
		case mode == "host" || slices.Contains(extra, mode):
			*to = mode
		default:
			return fmt.Errorf("%q is not supported; use one of %s", mode, quoted(append([]string{"host", "private"},
				extra...)))
		}
		return nil
	}
}

func (o *Options) readDevices(v any) error {
	list, err := blocks(v)
	if err != nil {
		return err
	}
	var errs []error
	for i, b := range list {
		d := deviceOption{Permissions: "rwm"}
		err := readBlock(b, map[string]reader{
			"host_path": into(&d.Host, absolute), "container_path": into(&d.Container, absolute),
			"cgroup_permissions": func(v any) (err error) {
				if v == "" {
					return nil
				}
				if d.Permissions, err = text(v); err == nil && !permission.MatchString(d.Permissions) {
					err = fmt.Errorf("must be a combination of the letters r, w and m, not %q", d.Permissions)
				}
				return err
			},
		})
		if err == nil && d.Host == "" {
			err = errors.New("host_path is missing")
		}
		if err != nil {
			errs = append(errs, entryError{i, err})
			continue
		}
		if d.Container == "" {
			d.Container = d.Host
		}
		o.Devices = append(o.Devices, d)
	}
	return errors.Join(errs...)
}

// readCaps decodes capability names, which are case-insensitive and may omit "CAP_".
func readCaps(to *[]string) reader {
	return func(v any) error {
		list, err := texts(v)
		if err != nil {
			return err
		}
		for _, name := range list {
			c := capName(name)
			if c != allCaps && !slices.Contains(knownCaps(), c) {
				return fmt.Errorf("%q is not a capability; see capabilities(7)", name)
			}
			*to = append(*to, c)
		}
		return nil
	}
}

func (o *Options) readSecurity(v any) error {
	list, err := texts(v)
	if err != nil {
		return err
	}
	for _, entry := range list {
		key, value, ok := strings.Cut(entry, "=")
		if !ok {
			key, value, _ = strings.Cut(entry, ":")
		}
		switch {
		case key == "no-new-privileges" && slices.Contains([]string{"", "true"}, value):
			o.Security.NewPrivileges = false
		case key == "no-new-privileges" && value == "false":
			o.Security.NewPrivileges = true
		case entry == "seccomp=unconfined", entry == "seccomp:unconfined":
			o.Security.NoSeccomp = true
		case key == "seccomp":
			return fmt.Errorf("%q: custom seccomp profiles are not supported; leave it out for the default profile, "+
				"or use seccomp=unconfined where the node allows it", entry)
		case entry == "apparmor=unconfined", entry == "apparmor:unconfined":
			o.Security.AppArmor, o.Security.NoAppArmor = "", true
		case key == "apparmor" && value != "":
			o.Security.AppArmor = value
			o.Security.NoAppArmor = false
		case entry == "systempaths=unconfined":
			o.Security.UnmaskProc = true
		case key == "label", strings.HasPrefix(key, "label:"): // SELinux labels are never applied
		default:
			return fmt.Errorf("%q is not supported; the supported options are no-new-privileges, seccomp=unconfined, "+
				"apparmor=PROFILE, systempaths=unconfined", entry)
		}
	}
	return nil
}

func (o *Options) readSysctl(v any) (err error) {
	if o.Sysctl, err = textMap(v); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(o.Sysctl)) {
		if !namespacedSysctl.MatchString(name) {
			return fmt.Errorf("%s applies to the whole node, not to a container; set it on the node", name)
		}
	}
	return nil
}

func (o *Options) readUlimit(v any) error {
	m, err := textMap(v)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(m)) {
		if !ulimitName.MatchString(name) {
			return fmt.Errorf("unknown limit %q; use a name from setrlimit(2), in lower case and without RLIMIT_",
				name)
		}
		soft, hard, both := strings.Cut(m[name], ":")
		if !both {
			hard = soft
		}
		u := ulimitOption{Type: "RLIMIT_" + strings.ToUpper(name)}
		if u.Soft, err = parseLimit(soft); err == nil {
			u.Hard, err = parseLimit(hard)
		}
		if err == nil && u.Soft > u.Hard {
			err = errors.New("the soft limit is above the hard one")
		}
		if err != nil {
			return fmt.Errorf("%s = %q: %w", name, m[name], err)
		}
		o.Ulimit = append(o.Ulimit, u)
	}
	return nil
}

func parseLimit(s string) (uint64, error) {
	if s = strings.TrimSpace(s); s == "-1" || s == "unlimited" {
		return unlimited, nil
	}
	n, err := strconv.ParseUint(s, 10, 63)
	if err != nil {
		return 0, errors.New("must be soft or soft:hard, in numbers")
	}
	return n, nil
}

// Spec returns the limit in the form of the OCI runtime spec.
func (u ulimitOption) Spec() *specs.POSIXRlimit {
	return &specs.POSIXRlimit{Type: u.Type, Soft: u.Soft, Hard: u.Hard}
}

func (o *Options) readOOMScore(v any) error {
	n, err := values.Int(v)
	if err == nil && (n < 0 || n > 1000) {
		err = fmt.Errorf("must be 0 to 1000, not %d", n)
	}
	o.OOMScoreAdj, o.HasOOMScore = int(n), true
	return err
}

// readLogging decodes the logging block. "none" disables logs. Other log drivers are ignored with a warning.
func (o *Options) readLogging(v any) error {
	var kind, driver string
	var config map[string]string
	list, err := blocks(v)
	if err != nil {
		return err
	}
	for _, b := range list {
		if err := readBlock(b, map[string]reader{"type": into(&kind, text), "driver": into(&driver, text),
			"config": into(&config, textMap), "options": into(&config, textMap)}); err != nil {
			return err
		}
	}
	switch kind = cmp.Or(kind, driver); {
	case kind == "none":
		o.NoLogs = true
	case kind != "":
		o.Logging = kind
	case len(config) > 0:
		o.Logging = "json-file" // Docker's default
	}
	return nil
}

func (o *Options) readEntrypoint(v any) error {
	o.HasEntrypoint = true
	if s, ok := v.(string); ok {
		o.Entrypoint = []string{s}
		return nil
	}
	var err error
	o.Entrypoint, err = texts(v)
	return err
}

// readLabels decodes labels, and rejects the prefixes that containerd and the driver use.
func (o *Options) readLabels(v any) (err error) {
	if o.Labels, err = textMap(v); err != nil {
		return err
	}
	for _, k := range slices.Sorted(maps.Keys(o.Labels)) {
		if strings.HasPrefix(k, "drover.") || strings.HasPrefix(k, "containerd.io/") {
			return fmt.Errorf("%q: labels that begin with drover. or containerd.io/ are reserved", k)
		}
	}
	return nil
}

func (o *Options) readAuth(v any) error {
	var email string
	verify := true
	err := oneBlock(map[string]reader{
		"username": into(&o.Auth.Username, text), "password": into(&o.Auth.Password, text),
		"server_address": into(&o.Auth.Server, text), "email": into(&email, text),
		"tls_verify": into(&verify, values.Bool),
	})(v)
	o.SkipTLSVerify = !verify
	return err
}
