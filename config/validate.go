package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/drover-io/drover/state"
)

// maxNameBytes limits names that are shown in lists and sent through gossip.
const maxNameBytes = 128

// maxMetaBytes limits the total size of a node's meta keys and values.
const maxMetaBytes = 16 << 10

// describeKey returns a key's path and where it was set, for use in messages.
func (c Config) describeKey(path string) string {
	if from := c.origin[path]; from != "" {
		return path + " (" + from + ")"
	}
	return path
}

// validator collects validation errors.
type validator struct {
	c    Config
	errs []error
}

func (v *validator) fail(path, format string, args ...any) {
	v.errs = append(v.errs, fmt.Errorf("%s: %s", v.c.describeKey(path), fmt.Sprintf(format, args...)))
}

func (v *validator) oneOf(path, got string, want ...string) {
	if !slices.Contains(want, got) {
		named := slices.DeleteFunc(slices.Clone(want), func(value string) bool { return value == "" })
		v.fail(path, "must be one of %s, not %q", strings.Join(named, ", "), got)
	}
}

func (v *validator) between(path string, got, low, high int) {
	if got < low || got > high {
		v.fail(path, "must be between %d and %d, not %d", low, high, got)
	}
}

func (v *validator) atLeast(path string, got, low time.Duration) {
	if got < low {
		v.fail(path, "must be at least %s, not %s", low, got)
	}
}

// Validate returns all errors in the configuration. It resolves the host names that are to be advertised.
func (c Config) Validate() error { return c.validate(true) }

// validate implements Validate. Unless local is set, it skips the checks whose result depends on this machine.
func (c Config) validate(local bool) error {
	v := &validator{c: c}
	if !c.Server.Enabled && !c.Client.Enabled {
		v.errs = append(v.errs, errors.New("neither server nor client is enabled: use --server, --client or --dev"))
	}
	v.names()
	v.dataDir()
	v.oneOf("log_level", strings.ToLower(c.LogLevel), "trace", "debug", "info", "warn", "error")
	v.oneOf("remote_upgrade", c.RemoteUpgrade, "", upgradeAllow, upgradeRefuse)
	v.ports()
	if v.addresses() { // skip checks that would only repeat an address error
		if local {
			if _, err := c.AdvertiseAddrs(); err != nil {
				v.errs = append(v.errs, err)
			}
		}
		v.exposure()
	}
	v.network()
	v.location()
	v.ingress()
	v.consulCatalog()
	v.limits()
	v.server()
	v.client()
	v.devices()
	if c.ACL.Enabled && !c.Secure {
		v.fail("acl.enabled",
			"ACLs require a secure cluster, because an open cluster gives full access to anyone who can reach an "+
				"agent; create one with `drover up`, convert this one with `drover operator secure`, or set this key "+
				"to false")
	}
	v.ui()
	v.webhook()
	v.issuer()
	v.acme()
	if (v.c.TLS.CertFile == "") != (v.c.TLS.KeyFile == "") {
		v.fail("tls", "cert_file and key_file must be set together")
	}
	v.containers()
	v.oneOf("drivers.exec.isolation", c.Drivers.ExecIsolation, "", "namespaces", "none")
	for _, name := range c.Drivers.Enabled {
		v.oneOf("drivers.enabled", name, "containerd", "exec")
	}
	if len(v.errs) == 0 {
		return nil
	}
	return fmt.Errorf("configuration: %w", errors.Join(v.errs...))
}

// Warnings returns messages about settings that are valid but inadvisable.
func (c Config) Warnings() []string {
	var w []string
	if n := c.Server.BootstrapExpect; c.Server.Enabled && n > 0 && n%2 == 0 {
		w = append(w, fmt.Sprintf("%s is even: %d servers tolerate no more failures than %d; use %d",
			c.describeKey("server.bootstrap_expect"), n, n-1, n+1))
	}
	if !c.Server.Enabled && !c.Secure && len(c.Client.Servers) == 0 && len(c.Server.RetryJoin) == 0 {
		w = append(w, "this client has no agent to join: set retry_join or client.servers")
	}
	if c.Server.LeaseOnly {
		w = append(w,
			c.describeKey("server.lease_only")+
				" is meant for simulated nodes: a failed node is marked down only after lost_after")
	}
	if c.Server.Enabled && c.Server.BootstrapExpect == 0 && len(c.Server.RetryJoin) == 0 {
		w = append(w, "this server neither bootstraps a cluster (bootstrap_expect) nor joins one (retry_join)")
	}
	return w
}

func (v *validator) network() {
	pods, err := netip.ParsePrefix(cmp.Or(v.c.Network.Range, state.DefaultPodRange))
	if err == nil {
		err = state.CheckPodRange(pods)
	}
	if err != nil {
		v.fail("network.range", "%v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(v.c.Client.HostNetworks)) {
		n := v.c.Client.HostNetworks[name]
		path := "client.host_network." + name
		if _, err := netip.ParsePrefix(n.CIDR); n.CIDR != "" && err != nil {
			v.fail(path, "cidr %q is not a network such as 10.0.0.0/8", n.CIDR)
		}
		if n == (HostNetwork{}) {
			v.fail(path, "must select an address; set cidr = \"10.0.0.0/8\" or interface = \"eth1\"")
		}
	}
	v.oneOf("network.transport", v.c.Network.Transport, TransportOverlay, TransportRouted)
}

func (v *validator) names() {
	for _, n := range []struct {
		path, value string
		optional    bool
	}{
		{"name", v.c.Name, false}, {"datacenter", v.c.Datacenter, false}, {"region", v.c.Region, false},
		{"client.node_pool", v.c.Client.NodePool, false}, {"client.node_class", v.c.Client.NodeClass, true},
	} {
		if n.value != "" && v.c.Client.Enabled && v.nodeName(n.path, n.value) {
			continue
		}
		invalid := func(r rune) bool { return r <= ' ' || r == 0x7f || r == '/' || r == utf8.RuneError }
		switch {
		case n.value == "" && !n.optional:
			v.fail(n.path, "must not be empty")
		case len(n.value) > maxNameBytes || strings.ContainsFunc(n.value, invalid):
			v.fail(n.path, "must be at most %d bytes without spaces, slashes or control characters, not %q",
				maxNameBytes,
				n.value)
		}
	}
}

// nodeName applies the servers' rules for node names to name, and reports whether it found an error.
func (v *validator) nodeName(path, name string) bool {
	err := (&state.Node{ID: "n", Name: name, Datacenter: "dc", NodePool: "default"}).Validate()
	var f *state.FieldError
	if errors.As(err, &f) {
		v.fail(path, "%q %s", name, f.Problem)
	}
	return err != nil
}

func (v *validator) dataDir() {
	switch dir := v.c.DataDir; {
	case dir == "" && !v.c.Dev:
		v.fail("data_dir",
			"is required (--data-dir); set it to the directory for the agent's data, for example /var/lib/drover")
	case dir != "" && !filepath.IsAbs(dir):
		v.fail("data_dir", "must be an absolute path, not %q", dir)
	case filepath.Clean(dir) == "/":
		v.fail("data_dir", "must be a dedicated directory, not /")
	}
}

func (v *validator) ports() {
	low := 1
	if v.c.Dev {
		low = 0
	}
	p := v.c.Ports
	v.between("ports.http", p.HTTP, low, 65535)
	v.between("ports.rpc", p.RPC, low, 65535)
	v.between("ports.serf", p.Serf, low, 65535)
	bind := v.c.BindAddrs()
	for _, pair := range []struct {
		path, other string
		port        int
		a, b        string
	}{
		{"ports.rpc", "ports.http", p.RPC, bind.RPC, bind.HTTP},
		{"ports.serf", "ports.http", p.Serf, bind.Serf, bind.HTTP},
		{"ports.serf", "ports.rpc", p.Serf, bind.Serf, bind.RPC},
	} {
		if pair.port != 0 && pair.a == pair.b {
			v.fail(pair.path, "%d is the same as %s: each listener needs its own port", pair.port,
				v.c.describeKey(pair.other))
		}
	}
	v.nomadAddr(low)
}

func (v *validator) nomadAddr(lowestPort int) {
	if v.c.NomadAddr == "" {
		return
	}
	at, bind := v.c.BindNomad(), v.c.BindAddrs()
	to, err := netip.ParseAddrPort(at)
	switch {
	case err != nil || int(to.Port()) < lowestPort:
		v.fail("nomad_addr", `must be IP:PORT or :PORT, such as ":4650", not %q`,
			v.c.NomadAddr)
	case to.Port() != 0 && slices.Contains([]string{bind.HTTP, bind.RPC, bind.Serf}, at):
		v.fail("nomad_addr", "%s is used by another listener of this agent; choose another port", at)
	}
}

// addresses validates the bind addresses and reports whether they are valid.
func (v *validator) addresses() bool {
	before := len(v.errs)
	for _, a := range [][2]string{{"bind_addr", v.c.BindAddr}, {"addresses.http", v.c.Addresses.HTTP},
		{"addresses.rpc", v.c.Addresses.RPC}, {"addresses.serf", v.c.Addresses.Serf}} {
		path, addr := a[0], a[1]
		if addr == "" && path != "bind_addr" {
			continue
		}
		if strings.Contains(addr, "{{") {
			v.fail(path, "templates such as %s are not supported; specify an IP address", addr)
		} else if _, err := netip.ParseAddr(addr); err != nil {
			v.fail(path, "must be an IP address of this host, not %q", addr)
		}
	}
	return len(v.errs) == before
}

// FoundsSecurely reports whether an agent without keys should bootstrap a secure cluster. It should if it is the only
// server, other hosts can reach it, and the configuration does not allow an open cluster.
func (c Config) FoundsSecurely() bool {
	c.Secure = false
	v := &validator{c: c}
	v.exposure()
	return len(v.errs) > 0 && c.Server.Enabled && c.Server.BootstrapExpect == 1 && !c.Dev
}

// exposure rejects unencrypted listeners that other hosts can reach, unless insecure is set. All listeners of a secure
// cluster are encrypted.
func (v *validator) exposure() {
	if v.c.Insecure || v.c.Secure {
		return
	}
	bind := v.c.BindAddrs()
	open := [][2]string{{"bind_addr", bind.HTTP}, {"nomad_addr", v.c.BindNomad()}, {"bind_addr", bind.RPC}}
	if v.c.Server.Encrypt == "" {
		open = append(open, [2]string{"bind_addr", bind.Serf}) // a key encrypts and authenticates gossip
	}
	for _, o := range open {
		host, port, err := net.SplitHostPort(o[1])
		ip, ipErr := netip.ParseAddr(host)
		if err != nil || ipErr != nil || ip.IsLoopback() {
			continue
		}
		v.fail(o[0],
			"other hosts can reach %s, and traffic is neither encrypted nor authenticated in an open cluster: "+
				"anyone who can connect to port %s controls the cluster and can run programs on its nodes; create a "+
				"secure cluster with `drover up`, listen on 127.0.0.1, or, on a trusted network, set insecure = true "+
				"(--insecure)", ip, port)
		return // report only the first
	}
}

func (v *validator) server() {
	s := v.c.Server
	v.between("server.bootstrap_expect", s.BootstrapExpect, 0, 9)
	if !s.Enabled && s.BootstrapExpect > 0 {
		v.fail("server.bootstrap_expect", "applies only to servers; use --server")
	}
	if _, err := decodeKey(s.Encrypt); err != nil {
		v.fail("server.encrypt", "%v", err) // omits the key, because errors are logged
	}
	v.between("server.retry_max", s.RetryMax, 0, 1<<30)
	v.atLeast("server.retry_interval", s.RetryInterval, time.Second)
	v.atLeast("server.raft_timeout", s.RaftTimeout, 50*time.Millisecond)
	v.atLeast("server.lost_after", s.LostAfter, time.Second)
	if s.RemoveDownAfter != 0 {
		v.atLeast("server.remove_down_after", s.RemoveDownAfter, time.Minute)
	}
	v.atLeast("server.eviction_hold", s.EvictionHold, time.Second)
	v.oneOf("server.default_scheduler_config.scheduler_algorithm", s.Algorithm, "", "binpack", "spread")
	v.joinAddrs("server.retry_join", s.RetryJoin, v.c.Ports.Serf)
	if s.Snapshots.Interval != 0 {
		v.atLeast("server.snapshots.interval", s.Snapshots.Interval, time.Minute)
	}
	v.between("server.snapshots.retain", s.Snapshots.Retain, 1, 10_000)
	if d := s.Snapshots.Directory; d != "" && !filepath.IsAbs(d) {
		v.fail("server.snapshots.directory", "must be an absolute path, not %q", d)
	}
}

func (v *validator) client() {
	c := v.c.Client
	v.between("client.min_dynamic_port", c.MinDynamicPort, 1, 65535)
	v.between("client.max_dynamic_port", c.MaxDynamicPort, 1, 65535)
	if c.MinDynamicPort > c.MaxDynamicPort {
		v.fail("client.min_dynamic_port", "%d is greater than max_dynamic_port (%d)", c.MinDynamicPort,
			c.MaxDynamicPort)
	}
	v.between("client.reserved.cpu", c.Reserved.CPU, 0, 1<<30)
	v.between("client.reserved.memory", c.Reserved.MemoryMB, 0, 1<<30)
	v.between("client.reserved.disk", c.Reserved.DiskMB, 0, 1<<30)
	if c.MaxKillTimeout != 0 {
		v.atLeast("client.max_kill_timeout", c.MaxKillTimeout, time.Second)
	}
	v.atLeast("client.gc_interval", c.GCInterval, time.Second)
	v.between("client.gc_disk_usage_threshold", c.GCDiskPercent, 0, 100)
	v.between("client.gc_max_allocs", c.GCMaxAllocs, 1, 100_000)
	v.storagePool(c.StoragePool)
	size := 0
	for _, key := range slices.Sorted(maps.Keys(c.Meta)) {
		size += len(key) + len(c.Meta[key])
		if key == "" {
			v.fail("client.meta", "contains an empty key")
		}
	}
	if size > maxMetaBytes {
		v.fail("client.meta", "is %d bytes in total but must be at most %d", size, maxMetaBytes)
	}
	v.joinAddrs("client.servers", c.Servers, v.c.Ports.RPC)
}

func (v *validator) storagePool(p StoragePool) {
	if p.Path != "" && !filepath.IsAbs(p.Path) {
		v.fail("client.storage_pool.path", "must be an absolute path, got %q", p.Path)
	}
	if p.SizeMB != 0 {
		v.between("client.storage_pool.size", p.SizeMB, 512, 1<<30)
	}
	v.between("client.storage_pool.replication_rate", p.ReplicationRate, 0, 1<<20)
}

// joinAddrs validates addresses of other agents. port is the default for addresses that have none.
func (v *validator) joinAddrs(path string, addrs []string, port int) {
	for _, a := range addrs {
		if _, err := JoinAddr(a, max(1, port)); err != nil {
			v.fail(path, "%q: %v", a, err)
		}
	}
}
