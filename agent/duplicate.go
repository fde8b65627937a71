package agent

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/agent/node"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/nodes/machineid"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// duplicateQueryTimeout limits each request of an agent that may be a copy.
const duplicateQueryTimeout = 3 * time.Second

// Reasons for a refusal.
const (
	podAddressInUse  = "another machine responds at the node's address in the pod network"
	runningElsewhere = "the node was found running in another network"
)

// checkMachine returns an error if the data directory is a copy that no operator has adopted. It runs before gossip,
// Raft and the tasks start, so that a copy cannot displace the original, vote in its name or use its old volumes.
func (a *Agent) checkMachine(ctx context.Context) error {
	here := a.machine()
	if here == nil {
		return nil
	}
	record, err := machineid.Load(a.cfg.DataDir)
	if err != nil {
		return err
	}

	restores := a.opts.Membership != nil && a.opts.Membership.Restore != ""
	if record.NodeID == a.NodeID() && !restores {
		if err := a.checkOwner(ctx, record, *here); err != nil || a.unchecked != nil {
			return err
		}
	}
	a.saveMachine(machineid.Record{NodeID: a.NodeID(), Owner: *here})
	return nil
}

// machine describes this host. It returns nil for a simulated one without an ID.
func (a *Agent) machine() *machineid.Machine {
	switch {
	case a.opts.MachineID != "":
		return &machineid.Machine{
			ID: a.opts.MachineID, Hostname: a.cfg.Name, PeerAddr: a.addrs.local, BootID: a.self.id.BootID,
		}
	case a.opts.Drivers != nil:
		return nil
	}
	return new(machineid.Read(a.addrs.local, a.self.id.BootID))
}

func (a *Agent) saveMachine(r machineid.Record) {
	if err := r.Save(a.cfg.DataDir); err != nil { // watchDisk reports the cause
		a.log.Warn("cannot record which machine the data directory belongs to", "error", err)
	}
}

// checkOwner refuses or adopts a data directory that belongs to another machine.
func (a *Agent) checkOwner(ctx context.Context, record machineid.Record, here machineid.Machine) error {
	owner := record.Owner
	wasRefused := record.Refused != nil && here.Difference(*record.Refused) == ""
	moved := owner.PeerAddr != here.PeerAddr
	changed := moved || here.LacksCardOf(owner)

	var reason string
	switch difference := here.Difference(owner); {
	case moved && a.runsAt(ctx, owner.PeerAddr):
		reason = "the node was found running at " + owner.PeerAddr
	case changed && a.runsInAnySite(ctx):
		reason = runningElsewhere
	case wasRefused && record.Adopted:
		return a.adopt(ctx)
	case wasRefused:
		reason = record.Reason
	case difference != "":
		reason = fmt.Sprintf("it was last used by %s at %s, which has another %s", owner.Hostname, owner.PeerAddr,
			difference)
	case changed && here.BootID != owner.BootID:
		return a.checkPodAddress(ctx, record, here)
	default:
		return nil
	}

	if wasRefused && !record.Adopted { // a needless write could undo a concurrent `drover node adopt`
		return a.reportDuplicate(ctx, reason)
	}
	return a.refuse(ctx, record, here, reason)
}

// refuse stores that this machine has a copy, and returns the error with which the agent exits.
func (a *Agent) refuse(ctx context.Context, record machineid.Record, here machineid.Machine, reason string) error {
	a.saveMachine(machineid.Record{NodeID: record.NodeID, Owner: record.Owner, Refused: &here, Reason: reason})
	return a.reportDuplicate(ctx, reason)
}

// runsAt reports whether an agent with this node's ID responds at addr. This agent does not serve requests yet.
func (a *Agent) runsAt(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, duplicateQueryTimeout)
	defer cancel()
	pong, err := a.peers.To(addr).Ping(ctx)
	return err == nil && pong.NodeID == a.NodeID()
}

// runsInAnySite reports whether an agent with this node's ID calls a server back. This agent does not do so yet. The
// original may be behind another router, even at the same private address.
func (a *Agent) runsInAnySite(ctx context.Context) bool {
	known := a.sites.known.Load()
	if known == nil {
		return false
	}

	var found atomic.Bool
	var attempts sync.WaitGroup
	for _, server := range known.Servers {
		attempts.Go(func() {
			if c, err := a.spliceThrough(ctx, server, a.NodeID()); err == nil {
				closeQuietly(c)
				found.Store(true)
			}
		})
	}
	attempts.Wait()
	return found.Load()
}

// checkPodAddress refuses the data directory if the leader of a cluster with sites can ping this node in the pod
// network. The original's kernel responds while its agent is stopped. A kernel on which the agent has not yet run does
// not. Without a result, a worker leaves the check to awaitMachineCheck. A server cannot wait, because the others may
// need its vote.
func (a *Agent) checkPodAddress(ctx context.Context, record machineid.Record, here machineid.Machine) error {
	known := a.sites.known.Load()
	if known == nil {
		return nil
	}

	responds, err := a.podAddressResponds(ctx, known.Servers)
	switch {
	case responds:
		return a.refuse(ctx, record, here, podAddressInUse)
	case err != nil && a.cfg.Server.Enabled:
		a.log.Warn("cannot check whether another machine runs this node's tasks", "error", err)
	case err != nil:
		a.unchecked = &record
	}
	return nil
}

// awaitMachineCheck repeats a check that checkPodAddress could not complete. Meanwhile the agent serves its API and
// renews its certificate, but starts no task.
func (a *Agent) awaitMachineCheck(ctx context.Context) error {
	if a.unchecked == nil {
		return nil
	}

	defer a.machineWait.Store(nil)
	var warned time.Time
	for {
		responds, err := a.podAddressResponds(ctx, a.serverAddrs())
		switch {
		case responds:
			return a.refuse(ctx, *a.unchecked, *a.machine(), podAddressInUse)
		case a.runsInAnySite(ctx):
			return a.refuse(ctx, *a.unchecked, *a.machine(), runningElsewhere)
		case err == nil:
			a.saveMachine(machineid.Record{NodeID: a.NodeID(), Owner: *a.machine()})
			return nil
		}

		why := "this machine's address has changed; waiting for the leader to check that no other machine runs this " +
			"node's tasks"
		a.machineWait.Store(new(fmt.Sprintf("%s: %s", why, err)))
		if time.Since(warned) >= time.Minute {
			warned = time.Now()
			a.log.Warn(why, "error", err)
		}

		_, _ = a.checkRemoved(ctx) // watchRemoval acts on the result
		if err := pause.For(ctx, time.Second); err != nil {
			return err
		}
	}
}

// podAddressResponds has the leader ping this node in the pod network.
func (a *Agent) podAddressResponds(ctx context.Context, servers []string) (responds bool, err error) {
	req := &api.RegisterRequest{ClusterID: a.self.ClusterID(), CheckDuplicate: true, Node: &state.Node{ID: a.NodeID()}}
	check := func(ctx context.Context, server *api.Client) error {
		resp, err := server.NodeRegister(ctx, req)
		responds = err == nil && resp.Duplicate
		return err
	}

	err = a.peers.EachOf(ctx, servers, site.PingRequestTimeout+duplicateQueryTimeout, check)
	return responds, err
}

// refuseSuperseded records the leader's verdict that another machine has newer data of this node. Otherwise restarts
// would raise the boot counter until the leader accepts it.
func (a *Agent) refuseSuperseded(ctx context.Context) error {
	reason := node.ErrSuperseded.Error()
	if here := a.machine(); here != nil {
		a.saveMachine(machineid.Record{NodeID: a.NodeID(), Owner: *here, Refused: here, Reason: reason})
	}
	return a.reportDuplicate(ctx, reason)
}

// reportDuplicate tells the leader about this copy, and returns the error with which the agent exits.
func (a *Agent) reportDuplicate(ctx context.Context, reason string) error {
	req := &api.RegisterRequest{
		ClusterID: a.self.ClusterID(), Duplicate: a.cfg.DataDir,
		Node: &state.Node{ID: a.NodeID(), Name: a.cfg.Name, PeerAddr: a.addrs.peer},
	}
	report := func(ctx context.Context, server *api.Client) error {
		_, err := server.NodeRegister(ctx, req)
		return err
	}
	if err := a.peers.EachOf(ctx, a.savedServers(), duplicateQueryTimeout, report); err != nil {
		a.log.Warn("cannot report this copy to the cluster", "error", err)
	}

	return fmt.Errorf("%s is a copy of the data directory of node %s: %s. To add this machine as a new node, make "+
		"sure that the other machine still has its data, then empty the directory and join again. To replace the "+
		"node and use this copy of its volumes, stop the other machine and run `drover node adopt %s`",
		a.cfg.DataDir, a.NodeID(), reason, wording.ShellQuote(a.cfg.DataDir))
}

// savedServers returns the likely peer addresses of other servers, without the help of gossip.
func (a *Agent) savedServers() (addrs []string) {
	const maxMembers = 3 // the list starts with the servers

	var retryJoin, configured []string
	if a.usesConfiguredServers() {
		retryJoin, configured = a.cfg.Server.RetryJoin, a.cfg.Client.Servers
	}

	var candidates []string
	record, _ := machineid.Load(a.cfg.DataDir) // checkMachine has read it
	if a.cfg.Server.Enabled {
		candidates = append(candidates, record.Owner.PeerAddr)
	}
	if m := a.peerTLS.keys(); m != nil {
		candidates = append(candidates, m.Peers...)
	}
	saved, _ := readMembers(a.self.dir.Path(membersFile)) // only one of the sources
	for _, addr := range slices.Concat(saved.Members[:min(len(saved.Members), maxMembers)], retryJoin) {
		candidates = append(candidates, cmp.Or(hostOf(addr), addr))
	}

	for _, candidate := range append(candidates, configured...) {
		addr, err := config.JoinAddr(candidate, a.cfg.Ports.RPC)
		if err == nil && addr != a.addrs.peer && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// adopt makes this machine the node. Its boot counter overtakes the original's, so that the leader refuses that one.
func (a *Agent) adopt(ctx context.Context) error {
	// A copied log lacks the original's later votes and entries. If the others have a leader, rejoin without it.
	if a.self.dir.hasLog() && a.anotherServerLeads(ctx) {
		log := a.self.dir.Path(datadir.LogDir)
		if err := os.Rename(log, fmt.Sprintf("%s.copied-%d", log, a.self.Boot())); err != nil {
			return fmt.Errorf("move the copied Raft log away: %w", err)
		}
	}

	a.log.Warn("this machine replaces the node, as an operator has requested", "node_id", a.NodeID())
	return a.self.AdoptBoot(uint64(max(time.Now().UnixMilli(), 0)))
}

func (a *Agent) anotherServerLeads(ctx context.Context) bool {
	return slices.ContainsFunc(a.savedServers(), func(addr string) bool {
		ctx, cancel := context.WithTimeout(ctx, duplicateQueryTimeout)
		defer cancel()
		got, err := a.peers.Server(addr).Progress(ctx)
		return err == nil && got.Leads && got.NodeID != a.NodeID() && got.ClusterID == a.self.ClusterID()
	})
}
