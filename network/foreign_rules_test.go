package network

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/network/nft"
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
	if want := `-d 10.64.0.0/10 -m comment --comment "drover: pods" -j ACCEPT`; !strings.Contains(string(out), want) {
		t.Errorf("iptables does not list the pass rule: %s, %v", out, err)
	}
}

// A firewall that is reloaded commits many transactions in a row, which interrupt listings and replace rules.
func TestConcurrentForeignCommitsAreNoError(t *testing.T) {
	need.Program(t, "iptables")
	m := lan(t, 1500)[0]
	var logged bytes.Buffer
	m.cfg.Log = hclog.New(&hclog.LoggerOptions{Level: hclog.Error, Output: &logged})
	m.shell(t, `(echo '*filter'; seq 1000 | sed 's/.*/-A FORWARD -p tcp --dport & -j DROP/'; echo COMMIT) |
		iptables-restore`) // a listing of many parts

	reloads := exec.Command("sh", "-ec",
		`rules=$(iptables-save -t filter); for i in $(seq 20); do echo "$rules" | iptables-restore; done`)
	m.in(t, reloads.Start)
	done := make(chan error, 1)
	go func() { done <- reloads.Wait() }()
	m.in(t, func() error {
		m.watchRules(func(yield func(nft.Foreign) bool) {
			for len(done) == 0 && yield(nft.Foreign{Program: "iptables-restore", Tables: []string{"filter"}}) {
			}
		})
		return <-done
	})

	if logged.Len() > 0 {
		t.Errorf("the log has errors:\n%s", &logged)
	}
}

func TestOnlyOvertakenUpdatesAreRetried(t *testing.T) {
	m := lan(t, 1500)[0]
	for _, c := range []struct {
		name                string
		failures, overtaken int // how many attempts fail, and how many of these are overtaken
		want                error
	}{
		{"overtaken twice", 2, 2, nil},
		{"a real failure", 1, 0, unix.ENOENT},
		{"a real failure after a race", 2, 1, unix.ENOENT},
		{"always overtaken", 99, 99, errOvertaken},
	} {
		attempts := 0
		err := retryIfOvertaken(m.ruleset.conn, func() error {
			attempts++
			if attempts <= c.overtaken {
				m.shell(t, "nft 'add table ip other; delete table ip other'")
			}
			if attempts <= c.failures {
				return unix.ENOENT
			}
			return nil
		})

		if !errors.Is(err, c.want) || errors.Is(err, errOvertaken) != errors.Is(c.want, errOvertaken) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}
