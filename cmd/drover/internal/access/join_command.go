package access

import (
	"net"
	"strconv"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// JoinCommandLine returns the command to run on a machine to join the cluster.
func JoinCommandLine(i *api.NewInvitation) string {
	return "drover join " + omitDefaultPort(i.Server, state.DefaultRPCPort) + " --token " + i.Token
}

// omitDefaultPort returns addr without its port if the port is defaultPort.
func omitDefaultPort(addr string, defaultPort int) string {
	if host, port, err := net.SplitHostPort(addr); err == nil && port == strconv.Itoa(defaultPort) {
		return host
	}
	return addr
}
