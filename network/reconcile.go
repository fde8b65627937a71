package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
)

const (
	// The kernel's state is compared with the desired state every minInspectInterval, or less often if that would use
	// more than 1/inspectShare of a CPU.
	minInspectInterval, maxInspectInterval = time.Second, 30 * time.Second
	inspectShare                           = 100
	// failuresToReport is how many consecutive inspections must fail before the node reports a problem.
	failuresToReport = 3
	// repairEventInterval limits the rate of repair events while another program keeps undoing the repairs.
	repairEventInterval = time.Minute
	// maxListed limits the number of objects that a message lists.
	maxListed = 4
)

// reconciler holds the state that persists between inspections. It is guarded by Network.mu.
type reconciler struct {
	foreignCommits uint32 // nftables transactions of other programs that have been handled
	syncErr        error  // the result of the last sync
	failures       int    // consecutive inspections that left something broken
	lastEvent      time.Time
	guardedFor     *observed // see updateForwardGuard

	routesCheckedFor *observed // see routeCondition
	routesChecked    Condition
}

// inspect compares the kernel's state with the desired state, repairs the differences and reports those that remain. It
// returns the delay until the next inspection.
func (n *Network) inspect(ctx context.Context) (next time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.retryWireguard(ctx)
	n.syncLoopbacks()
	n.updateDeniedPorts()
	var o *observed
	var found []drift
	var err error
	cost := cpuTime(func() {
		if o, err = n.observer.observe(n.cfg, len(n.peerRoutes)); err == nil {
			found = n.drifts(o)
		}
	})
	next = min(max(minInspectInterval, cost*inspectShare), maxInspectInterval)
	if errors.Is(err, nl.ErrDumpInterrupted) { // links are being added or removed
		return next
	}
	var c Condition
	if len(found) > 0 {
		c = n.repairDrifts(ctx, found)
	}
	err = errors.Join(err, n.sweepErr, n.updateForwardGuard(o), n.reconcileRules(o), n.remapDeadTunnels(time.Now()))
	if err != nil && c.Fault == "" {
		c.Fault, c.Down = oneLine(err), n.rulesMissing()
	}
	n.failures++
	if c.Fault == "" {
		n.failures = 0
	} else if n.failures < failuresToReport || ctx.Err() != nil {
		return next
	}
	if c.Fault == "" {
		c = n.routeCondition(o)
	}
	c.Fault = cmp.Or(c.Fault, n.ruleset.ownedTableFault(), n.ruleset.denials.fault(), n.loopbackFault(),
		n.holderFault())
	n.publishCondition(c)
	return next
}

// routeCondition returns the condition that other programs' routes cause. It is computed once for each observation.
func (n *Network) routeCondition(o *observed) Condition {
	if o == n.routesCheckedFor {
		return n.routesChecked
	}

	var c Condition
	if o.overlaps {
		if err := n.cfg.checkOverlap(n.host); err != nil {
			c.Fault = err.Error()
		}
	}
	if c.Fault == "" {
		c = n.policyRouteCondition(o)
	}
	n.routesCheckedFor, n.routesChecked = o, c
	return c
}

// repairDrifts repairs the differences, and returns the condition caused by those that cannot be repaired.
func (n *Network) repairDrifts(ctx context.Context, found []drift) (c Condition) {
	var repaired, broken []string
	var firstErr error
	for _, d := range found {
		err := d.repair(ctx)
		if err == nil {
			repaired = append(repaired, d.object)
			continue
		}
		broken = append(broken, d.object)
		if firstErr == nil {
			firstErr = err
		}
	}
	if len(repaired) > 0 && time.Since(n.lastEvent) >= repairEventInterval {
		n.lastEvent = time.Now()
		n.cfg.Event("Network Repaired", "Another program changed the pod network. Restored: "+abbreviatedList(repaired)+
			".")
	}
	if firstErr == nil {
		return c
	}
	c.Fault = fmt.Sprintf("cannot restore %s: %s; stop the program that changes the links named drover* and dr*, "+
		"or configure it to ignore them", abbreviatedList(broken), oneLine(firstErr))
	// Only what is observed to be broken loses its traffic, because a repair may have failed after its essential step.
	if o, err := observe(n.cfg, len(n.peerRoutes)); err == nil {
		if o.uplink == 0 {
			c.Fault = fmt.Sprintf("the machine no longer has the address %s", n.cfg.HostIP)
		}
		for _, d := range n.drifts(o) {
			c.Down = c.Down || d.critical
			if d.slot > 0 {
				c.Unreachable = append(c.Unreachable, d.slot)
			}
		}
	}
	return c
}

// reconcileRules rewrites the rules if there was an nftables transaction that watchRules has not handled, if the
// last attempt to write them failed, if a host port has expired, or if the ports to forward have changed.
func (n *Network) reconcileRules(o *observed) error {
	foreign, err := n.ruleset.conn.ForeignCommits()
	if err != nil {
		return fmt.Errorf("read the generation of the nftables rules: %w", err)
	}
	if foreign != n.foreignCommits || n.ruleset.passFailed {
		if d := &n.ruleset.denials; !d.watched { // otherwise watchRules learns whether they have changed
			d.written = false
		}
		if err := n.restoreRules(nft.Foreign{}); err != nil {
			return err
		}
		n.foreignCommits = foreign
	}
	if n.ruleset.denials.mayBeOutdated(time.Now()) {
		n.ruleset.denials.requestRead()
	}

	portsChanged := n.hostPorts.hasExpired(time.Now()) || !slices.Equal(n.closed, n.closedPorts()) ||
		n.heldPortsChanged() || n.addressesChanged(o) || n.failover.changed()
	if n.syncErr != nil || n.ruleset.current == nil || portsChanged {
		return n.sync()
	}
	return nil
}

// rulesMissing reports whether nftables is known to lack the pod network's chains.
func (n *Network) rulesMissing() bool {
	chains, err := n.ruleset.conn.Chains()
	return err == nil && !slices.ContainsFunc(chains, func(p nft.Place) bool { return p.Table == table })
}

// cpuTime returns the CPU time that f uses. Unlike its duration, this does not grow with the machine's load.
func cpuTime(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before)
	f()
	if errors.Join(err, unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after)) != nil {
		return 0
	}
	return time.Duration(after.Nano() - before.Nano())
}

func abbreviatedList(parts []string) string {
	if omitted := len(parts) - maxListed; omitted > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(parts[:maxListed], ", "), omitted)
	}
	return strings.Join(parts, ", ")
}

func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }
