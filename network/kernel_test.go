package network

import (
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// nftProgram is Debian's; people look at rules with it, and save them.
func nftProgram(t *testing.T, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("needs the nft program: apt-get install nftables")
	}
	out, err := exec.Command("nft", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("nft %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

func testKernel(t *testing.T) *kernel {
	t.Helper()
	k, err := openKernel(nodeOne)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := k.conn.Commit(table.Add(), table.Delete()); err != nil {
			t.Error(err)
		}
		if err := k.conn.Close(); err != nil {
			t.Error(err)
		}
	})
	return k
}

func apply(t *testing.T, k *kernel, table *state.NetTable, pods ...Pod) {
	t.Helper()
	if err := k.apply(want(k.cfg, table, pods)); err != nil {
		t.Fatal(err)
	}
}

func shop(endpoints ...state.Endpoint) *state.NetTable {
	return &state.NetTable{
		Nodes: []state.NetNode{{Number: 1, HostIP: nodeOne.HostIP},
			{Number: 2, HostIP: netip.MustParseAddr("192.168.0.2")}},
		Services: []state.NetService{{Name: "web", Number: 1, Endpoints: endpoints},
			{Name: "cart", Number: 2, Sticky: true, Endpoints: []state.Endpoint{
				{Node: 1, Slot: 9, Listen: 80, Port: 80}, {Node: 2, Slot: 9, Listen: 80, Port: 80}}}},
	}
}

// What nft prints is what the file shows, and it loads again as it is.
func TestRules(t *testing.T) {
	k := testKernel(t)
	table := shop(state.Endpoint{Node: 1, Slot: 5, Listen: 80, Port: 8080},
		state.Endpoint{Node: 2, Slot: 7, Listen: 80, Port: 8080})
	apply(t, k, table, Pod{Slot: 5, Ports: []state.AllocPort{{HostPort: 20000, To: 8080}}})
	saved := nftProgram(t, "list", "ruleset")
	wrote := *k.have

	file := filepath.Join(t.TempDir(), "saved.nft")
	if err := os.WriteFile(file, []byte("flush ruleset\n"+saved), 0o600); err != nil {
		t.Fatal(err)
	}
	nftProgram(t, "-f", file)
	if unknown, err := k.read(); err != nil || len(unknown) > 0 {
		t.Fatalf("read the loaded rules: %v, unknown chains %v", err, unknown)
	}
	k.have.picks = wrote.picks
	if !reflect.DeepEqual(*k.have, wrote) {
		t.Errorf("loaded again, the kernel has %v instead of %v", *k.have, wrote)
	}

	const shown = "testdata/rules.nft"
	fixed := regexp.MustCompile(`(?s)\t\telements = \{.*?\}\n`).ReplaceAllString(nftProgram(t, "list", "ruleset"), "")
	if *rewrite {
		if err := os.WriteFile(shown, []byte(fixed), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if b, err := os.ReadFile(shown); err != nil || string(b) != fixed {
		t.Errorf("the rules are others than in %s (accept with -rewrite, %v):\n%s", shown, err, fixed)
	}
}

func TestThisMachineCanHavePods(t *testing.T) {
	if err := Trouble(); err != nil {
		t.Error(err)
	}
}
