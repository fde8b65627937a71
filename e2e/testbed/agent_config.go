package testbed

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// configured reports whether the agent takes its role from its configuration file. `drover up` and `drover join` make
// neither open clusters nor servers that run no work.
func (n *Node) configured() bool { return n.bed.Open || !n.works() }

// role is the role that the node joins its cluster in.
func (n *Node) role() string {
	if n.Server {
		return state.RoleServer
	}
	return state.RoleWorker
}

// dataDir is the agent's data directory, by the machine's paths.
func (n *Node) dataDir() string { return filepath.Join(n.Dir, "data") }

// command is the command that starts the agent. A machine without keys, new or wiped, joins its cluster.
func (n *Node) command() []string {
	if n.join != nil {
		return append([]string{"join"}, n.join...)
	}
	if n.configured() {
		return []string{"agent"}
	}
	if _, err := os.Stat(n.Path(filepath.Join(n.dataDir(), trust.File))); err == nil || !n.cluster.created() {
		return []string{"up"}
	}
	args := []string{"join", "--" + n.role(), "--token", n.cluster.invitations[n.role()]}
	for _, s := range n.cluster.servers() {
		if s != n {
			args = append(args, fmt.Sprintf("%s:%d", s.IP, s.base+1))
		}
	}
	return args
}

// config is the agent's configuration file.
func (n *Node) config() string {
	var b strings.Builder
	fmt.Fprintf(&b, "name = %q\ndata_dir = %q\nbind_addr = %q\nlog_level = \"debug\"\n", n.Name, n.dataDir(), n.IP)
	if n.bed.Open || n.bed.Invited {
		b.WriteString("insecure = true # the bridge is this machine's own\n")
	}
	client := ""
	if n.configured() {
		b.WriteString(n.roleConfig())
		var join []string
		for _, s := range n.cluster.servers() {
			join = append(join, fmt.Sprintf("\"%s:%d\"", s.IP, s.base+2))
		}
		client = fmt.Sprintf("  enabled = %v\n  server_join {\n    retry_join = [%s]\n  }\n", n.works(),
			strings.Join(join, ", "))
	}
	if n.bed.Loopback {
		low := 20000 + 1000*(n.base-firstPort)/10
		fmt.Fprintf(&b, "ports {\n  http = %d\n  rpc  = %d\n  serf = %d\n}\n", n.base, n.base+1, n.base+2)
		client += fmt.Sprintf("  min_dynamic_port = %d\n  max_dynamic_port = %d\n", low, low+999)
	}
	fmt.Fprintf(&b, "client {\n%s}\n", client)
	if n.bed.HostContainerd != "" {
		fmt.Fprintf(&b, "drivers {\n  containerd {\n    address = %q\n  }\n}\n", n.bed.HostContainerd)
	}
	more := n.bed.Config
	if n.bed.ConfigFor != nil {
		more = n.bed.ConfigFor(n.bed.Wire.HostIP())
	}
	return b.String() + more + "\n"
}

// roleConfig is the part of the configuration that makes a server.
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
