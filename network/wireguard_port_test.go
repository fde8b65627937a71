package network

import (
	"fmt"
	"slices"
	"sync"
	"testing"
)

// The first two machines already encrypt, and the third is behind a firewall.
func TestPortCheck(t *testing.T) {
	all := lan(t, 1500, 1500, 1500)
	table := encrypt(t, all[:2])
	checkers := make([]*portChecker, len(all))
	for i, m := range all {
		table.Nodes[i].Name = fmt.Sprint("m", i+1)
		m.in(t, func() (err error) {
			checkers[i], err = openPortChecker(m.cfg.Number)
			return err
		})
		t.Cleanup(checkers[i].close)
	}
	expect := func(when string, want ...string) {
		t.Helper()
		got := make([]string, len(all))
		var rounds sync.WaitGroup
		for i, c := range checkers {
			rounds.Go(func() {
				result, err := c.runRound(table)
				if err != nil {
					t.Error(err)
				}
				got[i] = result.Unreached
			})
		}
		rounds.Wait()
		if !slices.Equal(got, want) {
			t.Errorf("%s: unreached are %q, want %q", when, got, want)
		}
	}

	// Like a stateful firewall, it lets in what looks like a response to the machine's own packets to the port.
	block := fmt.Sprintf("nft 'add table ip provider; "+
		"add chain ip provider in { type filter hook input priority 0; }; "+
		"add rule ip provider in udp sport != %d udp dport %[1]d drop'", wireguardPort)
	all[2].shell(t, block)
	expect("closed", "m3", "m3", "m1, m2")

	all[2].shell(t, "nft delete table ip provider")
	expect("open", "", "", "")

	all[2].shell(t, block)
	for _, c := range checkers {
		c.round += portProofRounds
	}
	expect("closed again", "m3", "m3", "m1, m2")
}
