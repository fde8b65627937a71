package agent

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/nodes/addrwatch"
	"github.com/drover-io/drover/state"
)

func linksWith(ip, link string) addrwatch.Links {
	return addrwatch.Links{netip.MustParseAddr(ip): {Name: link}}
}

// agentAt returns an agent that has started with ip on link, and would have next after a restart.
func agentAt(dir, ip, link, next string) *Agent {
	a := &Agent{cfg: config.Default(), log: hclog.NewNullLogger()}
	a.cfg.DataDir, a.cfg.Advertise = dir, config.Addrs{HTTP: next, RPC: next, Serf: next}
	a.addrs = addrs{local: ip + ":4647", hostIP: ip, links: linksWith(ip, link)}
	a.opts.CheckRestart = func(context.Context) error { return nil }
	return a
}

// restartsWith reports whether the agent restarts within a minute on a machine with the given addresses.
func restartsWith(t *testing.T, a *Agent, links addrwatch.Links) bool {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return errors.Is(a.watchAddresses(ctx, func() (addrwatch.Links, error) { return links, nil }), ErrAddressChanged)
}

func TestAddressLost(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for next, reason := range map[string]string{"10.0.0.1": "specifies 10.0.0.1", "10.0.0.2": "invalid file"} {
			a := agentAt(t.TempDir(), "10.0.0.1", "eth0", next)
			a.opts.CheckRestart = func(context.Context) error { return errors.New("invalid file") }

			if restartsWith(t, a, nil) || restartsWith(t, a, linksWith("10.0.0.2", "eth0")) {
				t.Errorf("%s: the agent restarted", reason)
			}
			got := a.conditions.OnNode()
			if len(got) != 1 || got[0].Code != state.ConditionAddressLost || !strings.Contains(got[0].Message, reason) {
				t.Errorf("%s: got %v", reason, got)
			}

			if restartsWith(t, a, a.addrs.links) || len(a.conditions.List()) > 0 {
				t.Errorf("%s: the agent did not continue with its address: %v", reason, a.conditions.List())
			}
		}
	})
}

func TestAgentLeavesItsBackupUplink(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const usual, backup = "10.0.0.2", "10.1.0.2"
		dir, both := t.TempDir(), linksWith(usual, "eth0")
		both[netip.MustParseAddr(backup)] = addrwatch.Link{Name: "lte0"}

		if !restartsWith(t, agentAt(dir, "10.0.0.1", "eth0", usual), both) {
			t.Fatal("the agent kept a lost address")
		}
		if !restartsWith(t, agentAt(dir, backup, "lte0", usual), both) {
			t.Error("the agent stayed on the backup")
		}
		if restartsWith(t, agentAt(dir, usual, "eth0", backup), both) {
			t.Error("the agent left a working interface for a new default route")
		}
	})
}
