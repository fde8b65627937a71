package testbed

import (
	"fmt"
	"os/exec"
)

// DropPackets makes the bridge drop packets between the machine and the other machines, as a cloud firewall does. in
// and out are nftables expressions that select among the packets to and from the machine; "" selects none. This
// program's own traffic is not affected.
func (m *Machine) DropPackets(in, out string) (restore func() error, err error) {
	table := "bridge " + linkName(m)
	script := fmt.Sprintf("create table %s; add chain %[1]s faults { type filter hook forward priority 0; }", table)
	for port, match := range map[string]string{"oifname": in, "iifname": out} {
		if match != "" {
			script += fmt.Sprintf("; add rule %s faults %s %s ether type ip %s drop", table, port, linkName(m), match)
		}
	}
	return func() error { return runNft("delete table " + table) }, runNft(script)
}

func runNft(script string) error {
	if !Inside() {
		return ErrNoNamespaces
	}
	if out, err := exec.Command("nft", script).CombinedOutput(); err != nil {
		return fmt.Errorf("nft %s: %w: %s", script, err, out)
	}
	return nil
}
