//go:build linux

package preflight

import (
	"fmt"
	"net/netip"
	"os/exec"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
)

func TestOwnedTableMustAllowPods(t *testing.T) {
	need.Program(t, "nft")
	owner := exec.Command("nft", "-i")
	commands, err := owner.StdinPipe()
	if err == nil {
		err = owner.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = commands.Close(), owner.Wait() })

	const (
		commandsToRun = "\nfirewall-cmd --permanent --zone=trusted --add-interface=dr+\nfirewall-cmd --reload"
		fix           = " of allocations" + commandsToRun
		add           = "insert rule inet firewalld "
	)
	for i, c := range []struct{ command, want string }{
		{"add table inet firewalld { flags owner; " +
			"chain in { type filter hook input priority 10; th dport 4646-4791 accept; reject; }; " +
			"chain through { type filter hook forward priority 10; ct status dnat accept; reject; }; }",
			"failed: firewalld drops forwarded packets and DNS queries" + fix},
		{add + `through iifname "dr*" accept`, "failed: firewalld drops DNS queries" + fix},
		{add + "in ip saddr 10.0.0.0/24 accept", "failed: firewalld drops DNS queries" + fix},
		{add + "in ip saddr 10.64.0.0/10 accept", allOpen},
		{"flush chain inet firewalld through; " + add + "through reject",
			"failed: firewalld drops forwarded packets" + fix},
		{add + "through meta mark and 0x1000 == 0x1000 accept",
			"warning: firewalld accepts the packet mark 0x1000, which a VPN may also set" + commandsToRun},
	} {
		_, _ = fmt.Fprintf(commands, "%s; add table ip step%d\n", c.command, i) // the wait below notices a failure
		wait := fmt.Sprintf("until nft delete table ip step%d; do sleep .05; done", i)
		if err := exec.Command("timeout", "60", "sh", "-c", wait).Run(); err != nil {
			t.Fatalf("%s: %v", c.command, err)
		}

		s := nodeSpec("10.0.0.2")
		f := readFirewall(t.Context(), s.Addr)
		f.pod = netip.MustParseAddr("10.64.0.1")
		if got := render(checkFirewall(s, f)...); got != c.want {
			t.Errorf("after %s:\n%s\nwant\n%s", c.command, got, c.want)
		}
	}
}
