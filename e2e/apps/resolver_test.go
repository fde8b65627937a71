package apps

import (
	"net"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/e2e/testbed"
)

// startResolver gives a node a resolver that knows no names, because the host's cannot be reached from the testbed.
func startResolver(t *testing.T, n *testbed.Node) error {
	server := &dns.Server{Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetRcode(query, dns.RcodeNameError)
		reply.RecursionAvailable = true
		_ = w.WriteMsg(reply) // the client asks again
	})}
	err := testbed.InNetNS(n.NetNS(), func() (err error) {
		server.PacketConn, err = net.ListenPacket("udp", n.IP.String()+":53")
		return err
	})
	if err != nil {
		return err
	}
	t.Cleanup(func() { must(t, server.Shutdown()) })
	go func() { _ = server.ActivateAndServe() }() // ends with Shutdown

	// The file may be a link into /run, which is empty on a machine.
	_, err = n.Run(t.Context(), "sh", "-ec", `mkdir /run/etc /run/etc.work
		echo nameserver `+n.IP.String()+` >/run/etc/resolv.conf
		mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc.work overlay /etc`)
	return err
}
