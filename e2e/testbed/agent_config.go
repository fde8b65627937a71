package testbed

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/state"
)

// roleInConfig reports whether the agent takes its role from its configuration file. `drover up` and `drover join` can
// create neither open clusters nor servers that run no allocations.
func (n *Node) roleInConfig() bool { return n.bed.Open || !n.runsAllocs() }

// role returns the role in which the node joins its cluster.
func (n *Node) role() string {
	if n.Server {
		return state.RoleServer
	}
	return state.RoleWorker
}

// dataDir returns the agent's data directory, as seen from inside the machine.
func (n *Node) dataDir() string { return filepath.Join(n.Dir, "data") }

// adoptContainerd records that a node uses the machine's containerd, unless it has recorded a daemon.
func (n *Node) adoptContainerd() error {
	file := n.Path(filepath.Join(n.dataDir(), "containerd", "daemon"))
	if _, err := os.Stat(file); err == nil {
		return nil
	}

	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(ContainerdSocket+"\n"), 0o600)
}

// command returns the subcommand that starts the agent. A machine without keys, new or wiped, joins its cluster.
func (n *Node) command() []string {
	if n.firstCommand != nil {
		return n.firstCommand
	}
	if n.roleInConfig() {
		return []string{"agent"}
	}
	if _, err := os.Stat(n.Path(filepath.Join(n.dataDir(), trust.File))); err == nil || !n.cluster.created() {
		return []string{"up"}
	}
	args := []string{"join", "--" + n.role(), "--token", n.cluster.invitations[n.role()]}
	for _, s := range n.cluster.servers() {
		if s != n {
			args = append(args, fmt.Sprintf("%s:%d", s.ExternalIP(), s.basePort+1))
		}
	}
	return args
}

// config returns the contents of the agent's configuration file.
func (n *Node) config() string {
	var b strings.Builder
	fmt.Fprintf(&b, "name = %q\ndata_dir = %q\nlog_level = \"debug\"\n", n.Name, n.dataDir())
	if n.bed.Open || n.bed.AllowAnonymous {
		b.WriteString("insecure = true # the bridge is private to this host\n")
	}
	if n.Site != nil {
		fmt.Fprintf(&b, "site = %q\n", n.Site.Name)
	} else if !n.bed.DetectAddress {
		fmt.Fprintf(&b, "bind_addr = %q\n", n.IP)
	}
	if n.PublicIP != nil {
		fmt.Fprintf(&b, "public_address = %q\n", n.PublicIP)
	}
	client := ""
	if n.roleInConfig() {
		b.WriteString(n.roleConfig())
		var join []string
		for _, s := range n.cluster.servers() {
			join = append(join, fmt.Sprintf("\"%s:%d\"", s.ExternalIP(), s.basePort+2))
		}
		client = fmt.Sprintf("  enabled = %v\n  server_join {\n    retry_join = [%s]\n  }\n", n.runsAllocs(),
			strings.Join(join, ", "))
	}
	if n.bed.Loopback {
		low := 20000 + 1000*(n.basePort-firstPort)/10
		fmt.Fprintf(&b, "ports {\n  http = %d\n  rpc  = %d\n  serf = %d\n}\n", n.basePort, n.basePort+1, n.basePort+2)
		client += fmt.Sprintf("  min_dynamic_port = %d\n  max_dynamic_port = %d\n", low, low+999)
	}
	fmt.Fprintf(&b, "client {\n%s}\n", client)
	if n.bed.HostContainerd != "" {
		fmt.Fprintf(&b, "drivers {\n  containerd {\n    address = %q\n  }\n}\n", n.bed.HostContainerd)
	}
	extra := n.bed.Config
	if n.bed.ConfigFor != nil {
		extra = n.bed.ConfigFor(n.bed.Wire.HostIP())
	}
	return b.String() + extra + "\n"
}

// roleConfig returns the server block of the configuration, or "" for a worker.
func (n *Node) roleConfig() string {
	const server = "server {\n  enabled          = true\n  bootstrap_expect = %d\n}\n"
	switch {
	case !n.Server:
		return ""
	case n.bed.Open:
		return fmt.Sprintf(server, len(n.cluster.servers()))
	case !n.cluster.created(): // a single server that other hosts can reach creates a secure cluster
		return fmt.Sprintf(server, 1)
	}
	return fmt.Sprintf("join_token = %q\nserver {\n  enabled = true\n}\n", n.cluster.invitations[state.RoleServer])
}
