package network

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/need"
)

// After another program changes the rules, the service works again and an event names the program.
func TestRulesAreRestoredAfterForeignChanges(t *testing.T) {
	need.Program(t, "nft")
	need.Program(t, "iptables")
	events := make(chan string, 16)
	cfg := testConfig(t)
	cfg.Event = func(_, message string) { events <- message }
	n := open(t, cfg)
	a := serve(t, n, Pod{AllocID: "a", Slot: 1})
	if err := n.AddPod(t.Context(), Pod{AllocID: "client", Slot: 9}); err != nil {
		t.Fatal(err)
	}
	setEndpoints(t, n, []*server{a})
	defer runNft(t, "flush", "ruleset") // in the test's own namespace
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	commits, err := n.ruleset.conn.Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	go n.watchRules(commits)

	for _, c := range []struct{ name, script, wantEvent string }{
		{"everything is flushed", "nft flush ruleset", "nft (process "},
		{"one of our chains is emptied", "nft flush chain ip drover lead",
			"changed the nftables rules of the pod network"},
		{"an element is missing", "nft flush map ip drover slots", "changed the nftables rules of the pod network"},
		{"Docker drops unknown traffic", "iptables -P FORWARD DROP", "to chain FORWARD of table filter"},
		{"a firewall rejects other traffic", `nft -f - <<-END
			table inet firewalld {
				chain forward { type filter hook forward priority 10; ct state established accept; reject with icmpx admin-prohibited; }
			}
		END`, "to chain forward of table firewalld"},
	} {
		cmd := exec.Command("bash", "-c", c.script)
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		select {
		case e := <-events:
			if !strings.Contains(e, c.wantEvent) {
				t.Errorf("%s: got event %q", c.name, e)
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("%s: no event", c.name)
		}
		inNetns(t, n.Netns("client"), func() error {
			if got, err := fetch(web); got != "a 10.64.6.9" {
				t.Errorf("%s: the service responded %q, %v", c.name, got, err)
			}
			return nil
		})
	}

	out, err := exec.Command("iptables", "-S", "FORWARD").CombinedOutput()
	if want := `--mark 0x1000/0x1000 -m comment --comment "drover: pods" -j ACCEPT`; !strings.Contains(string(out), want) {
		t.Errorf("iptables does not list the pass rule: %s, %v", out, err)
	}
}
