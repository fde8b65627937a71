package access

import (
	"net"
	"strconv"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
)

// JoinCommandLine returns the command to run on a machine to join the cluster.
func JoinCommandLine(i *api.NewInvitation) string {
	return "drover join " + shortAddr(i.Server, config.Default().Ports.RPC) + " --token " + i.Token
}

// shortAddr is an address without its port where that is the usual one.
func shortAddr(addr string, usual int) string {
	if host, port, err := net.SplitHostPort(addr); err == nil && port == strconv.Itoa(usual) {
		return host
	}
	return addr
}
