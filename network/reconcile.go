package network

import (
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
	// The kernel's state is compared with the desired state every minInspect, or less often where that would take more
	// than one part in inspectShare of a CPU.
	minInspect, maxInspect = time.Second, 30 * time.Second
	inspectShare           = 100
	// failuresToReport is how many repairs in a row must fail before the node reports it.
	failuresToReport = 3
	// repairEventEvery limits the events about repairs while another program keeps undoing them.
	repairEventEvery = time.Minute
	// maxListed bounds the parts that a message names.
	maxListed = 4
)

// reconciler is what inspections remember. Network.mu guards it.
type reconciler struct {
	foreign   uint32 // transactions of other programs on the packet filter that have been dealt with
	unsettled error  // the result of the last settle
	failures  int    // inspections in a row that left something broken
	lastEvent time.Time
}

// inspect compares the kernel's state with the desired state, repairs the differences and reports what remains. It
// depends on no notification. It returns when the next inspection is due.
func (n *Network) inspect(ctx context.Context) (next time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.retrySealed(ctx)
	var o *observed
	var found []drift
	var err error
	cost := cpuTime(func() {
		if o, err = observe(n.cfg, len(n.ways)); err == nil {
			found = n.drifts(o)
		}
	})
	next = min(max(minInspect, cost*inspectShare), maxInspect)
	if errors.Is(err, nl.ErrDumpInterrupted) { // links are being added or removed
		return next
	}
	var c Condition
	if len(found) > 0 {
		c = n.repairDrifts(ctx, found)
	}
	if err := errors.Join(err, n.reconcileRules()); err != nil && c.Fault == "" {
		c.Fault, c.Down = oneLine(err), n.rulesMissing()
	}
	n.failures++
	if c.Fault == "" {
		n.failures = 0
	} else if n.failures < failuresToReport || ctx.Err() != nil {
		return next
	}
	if c.Fault == "" && o.overlaps {
		if err := checkRange(n.host, n.cfg.Range, n.cfg.Routed); err != nil {
			c.Fault = err.Error()
		}
	}
	n.report(c)
	return next
}

// repairDrifts repairs differences, and returns the condition that those leave which cannot be repaired.
func (n *Network) repairDrifts(ctx context.Context, found []drift) (c Condition) {
	var repaired, broken []string
	var first error
	for _, d := range found {
		err := d.repair(ctx)
		if err == nil {
			repaired = append(repaired, d.what)
			continue
		}
		broken = append(broken, d.what)
		if first == nil {
			first = err
		}
	}
	if len(repaired) > 0 && time.Since(n.lastEvent) >= repairEventEvery {
		n.lastEvent = time.Now()
		n.cfg.Event("Network Repaired", "Another program changed the pod network. Restored: "+list(repaired)+".")
	}
	if first == nil {
		return c
	}
	c.Fault = fmt.Sprintf("cannot restore %s: %s; stop the program that changes the links named drover* and dr*, "+
		"or configure it to ignore them", list(broken), oneLine(first))
	// Traffic is withdrawn only for what is seen to be broken: a repair may have failed after its essential step.
	if o, err := observe(n.cfg, len(n.ways)); err == nil {
		for _, d := range n.drifts(o) {
			c.Down = c.Down || d.vital
			if d.slot > 0 {
				c.Unreachable = append(c.Unreachable, d.slot)
			}
		}
	}
	return c
}

// reconcileRules rewrites the rules if the packet filter had a transaction that guard has not dealt with, or if the
// last attempt to write them failed.
func (n *Network) reconcileRules() error {
	foreign, err := n.kernel.conn.ForeignCommits()
	if err != nil {
		return fmt.Errorf("read the generation of the nftables rules: %w", err)
	}
	if foreign != n.foreign {
		if err := n.restoreRules(nft.Foreign{}); err != nil {
			return err
		}
		n.foreign = foreign
	}
	if n.unsettled != nil {
		return n.settle()
	}
	return nil
}

// rulesMissing reports whether the packet filter is known to lack the pod network's chains.
func (n *Network) rulesMissing() bool {
	chains, err := n.kernel.conn.Chains()
	return err == nil && !slices.ContainsFunc(chains, func(p nft.Place) bool { return p.Table == table })
}

// cpuTime returns the CPU time that a function uses, which unlike its duration does not grow with the machine's load.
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

func list(parts []string) string {
	if more := len(parts) - maxListed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(parts[:maxListed], ", "), more)
	}
	return strings.Join(parts, ", ")
}

func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// failing reports whether the last change of the kernel failed. Inspections retry it.
func (n *Network) failing() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.unsettled != nil
}
