package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/nodes/addrwatch"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// ErrAddressChanged is the error with which Run returns if the agent must restart to use the machine's new address. See
// Options.CheckRestart.
var ErrAddressChanged = errors.New("the machine's address has changed")

// originFile exists while the agent is away from its usual interface; see addrwatch.Origin.
const originFile = "interface.json"

// watchAddresses returns ErrAddressChanged once the machine has replaced an address of this agent. Gossip, Raft, the
// certificates and the pod network then follow as they do after a reboot.
func (a *Agent) watchAddresses(ctx context.Context, readLinks func() (addrwatch.Links, error)) error {
	if a.addrs.links == nil {
		return nil
	}

	used := a.listenerIPs(config.Addrs{RPC: a.addrs.local, HTTP: a.addrs.http, Serf: a.addrs.gossip})
	w, previous := addrwatch.New(used), a.addrs.links
	w.Lost(time.Now(), previous)
	origin, err := addrwatch.OpenOrigin(filepath.Join(a.cfg.DataDir, originFile), w.LinkOf(used[0]))
	if err != nil {
		a.log.Warn("cannot check whether the agent has left its usual interface", "error", err)
	}

	for pause.Aligned(ctx, time.Second) == nil {
		current, err := readLinks()
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "watch the machine's addresses", err)
		if err != nil {
			continue
		}
		if a.client != nil && !maps.Equal(current, previous) {
			a.client.LookAgain() // for its host networks
		}
		previous = current

		if err := origin.Settle(current, a.hasSitePeers); err != nil {
			a.log.Warn("cannot forget the agent's former interface", "error", err)
		}
		if origin.IsBack(time.Now(), current, a.nextHostIP) && a.checkRestart(ctx) == nil {
			a.log.Warn("the machine's usual interface is back; restarting the agent", "was", used[0])
			return ErrAddressChanged
		}

		lost := w.Lost(time.Now(), current)
		if len(lost) > 0 {
			if err = a.checkMove(ctx, w, current); err == nil {
				a.log.Warn("the machine's address has changed; restarting the agent", "was", lost[0])
				if err := origin.Leave(used[0], w.LinkOf(used[0])); err != nil {
					a.log.Warn("cannot record the agent's usual interface", "error", err)
				}
				return ErrAddressChanged
			}
		}
		a.observeAddresses(used, lost, err)
	}
	return ctx.Err()
}

// hostLinks returns the machine's addresses, or nil in a simulation.
func (a *Agent) hostLinks() addrwatch.Links {
	if _, isHost := a.network.(hostNetwork); !isHost {
		return nil
	}
	if links, err := addrwatch.ReadLinks(); err == nil {
		return links
	}
	return addrwatch.Links{} // watchAddresses tries again, and reports the error
}

// listenerIPs returns the addresses that the agent advertises and binds, in a fixed order.
func (a *Agent) listenerIPs(adv config.Addrs) (ips []netip.Addr) {
	bind := a.cfg.BindAddrs()
	for _, addr := range []string{adv.RPC, adv.HTTP, adv.Serf, bind.RPC, bind.HTTP, bind.Serf, a.cfg.BindNomad()} {
		parsed, _ := netip.ParseAddrPort(addr) // invalid for a disabled listener
		ips = append(ips, parsed.Addr())
	}
	return ips
}

// checkMove returns why the agent cannot restart with other addresses now.
func (a *Agent) checkMove(ctx context.Context, w *addrwatch.Watcher, current addrwatch.Links) error {
	next, err := a.cfg.AdvertiseAddrs()
	if each, joined := err.(interface{ Unwrap() []error }); joined {
		err = each.Unwrap()[0] // the listeners usually fail alike
	}
	if err != nil {
		return err
	}

	if err := w.CheckMove(time.Now(), current, a.listenerIPs(next), addrwatch.HasDefaultRoute()); err != nil {
		return err
	}
	return a.checkRestart(ctx)
}

func (a *Agent) hasSitePeers() bool {
	isPeer := func(m gossip.Member) bool { return m.Status == gossip.Alive && m.ID != a.NodeID() }
	return slices.ContainsFunc(a.members.gossip.Members(), isPeer)
}

// nextHostIP returns the node's address after a restart. It is invalid unless that is known and differs.
func (a *Agent) nextHostIP() netip.Addr {
	next, err := a.cfg.AdvertiseAddrs()
	if err != nil || hostOf(next.RPC) == a.addrs.hostIP {
		return netip.Addr{}
	}
	return a.listenerIPs(next)[0]
}

func (a *Agent) checkRestart(ctx context.Context) error {
	if a.opts.CheckRestart == nil {
		return errors.New("this agent cannot restart itself")
	}
	return a.opts.CheckRestart(ctx)
}

// observeAddresses maintains the condition of each address. why explains that the lost ones have not been replaced.
func (a *Agent) observeAddresses(used, lost []netip.Addr, why error) {
	for _, addr := range used {
		var err error
		if slices.Contains(lost, addr) {
			err = fmt.Errorf("the machine no longer has the address %s: %w", addr, why)
		}
		if a.conditions.Observe(state.ConditionAddressLost, addr.String(), err) && err != nil {
			a.log.Error("cannot change to another address", "error", err)
		}
	}
}
