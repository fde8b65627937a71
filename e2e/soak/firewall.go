package main

import (
	"fmt"
	"os/exec"
	"strings"

	"github.com/drover-io/drover/e2e/testbed"
)

// firewall refuses forwarded packets and the packets of tunnels and DNS queries, unless the agent adds its rules.
const firewall = `flush ruleset
table inet host {
	chain input {
		type filter hook input priority 0; policy accept;
		iif lo accept
		udp dport { 53, 4790, 4791 } drop
	}
	chain forward {
		type filter hook forward priority 0; policy drop;
		ip saddr 192.0.2.0/24 drop
		counter reject
	}
}
`

// LoadFirewall replaces all tables, as `systemctl reload nftables` does.
func (c *cluster) LoadFirewall(node int) error {
	return testbed.InNetNS(c.bed.Nodes[node].NetNS(), func() error {
		cmd := exec.Command("nft", "-f", "-")
		cmd.Stdin = strings.NewReader(firewall)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("load the firewall: %w: %s", err, out)
		}
		return nil
	})
}
