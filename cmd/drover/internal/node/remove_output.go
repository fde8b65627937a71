package node

import (
	"fmt"
	"io"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// writePlan prints what the removal will do.
func (r *remover) writePlan(w io.Writer, steps []state.DrainStep) error {
	p := r.plan
	if p.Removed {
		return writeRemoved(w, p, true)
	}
	role, status := "worker", "unreachable"
	if p.Leader {
		role = "server, the leader"
	} else if p.Server {
		role = "server"
	}
	if p.Reachable {
		status = "reachable"
	}
	lines := r.allocationLines(steps)
	if p.Server {
		lines = append(lines, fmt.Sprintf("It leaves the Raft configuration; voters afterwards: %d of %d desired.",
			p.Voters, p.WantedServers))
	}
	if p.Secure {
		lines = append(lines, "Its key is revoked, and the gossip key is rotated.")
	}
	lines = append(lines, "Its agent stops its tasks and exits, now or when it next reaches a server.")
	lines = append(lines, volumeLines(p, r.shouldDrain())...)
	_, err := fmt.Fprintf(w, "Removing %s (%s; %s, %s):\n  %s\n", p.Name, cli.ShortID(p.NodeID, false), role,
		status,
		strings.Join(lines, "\n  "))
	return err
}

func (r *remover) allocationLines(steps []state.DrainStep) []string {
	const maxListed = 20
	p := r.plan
	switch {
	case p.Allocations == 0:
		return nil
	case !r.shouldDrain():
		return []string{fmt.Sprintf("Without a drain, the cluster replaces the node's %s immediately and releases "+
			"its volume claims. "+
			"Power the node off first if it may still write to a shared volume.", cli.Plural(p.Allocations,
			"allocation"))}
	}
	lines := []string{fmt.Sprintf("It is drained first, for at most %s:", wording.Duration(r.deadline))}
	for _, s := range steps[:min(len(steps), maxListed)] {
		action := formatDrainStep(&s)
		if s.Does == state.DrainNoRoom && s.AllocID != "" {
			action = strings.TrimSpace("cannot be placed elsewhere, and is STOPPED. " + s.Why)
		}
		lines = append(lines, "  "+s.Name+" "+action)
	}
	if len(steps) > maxListed {
		lines = append(lines, fmt.Sprintf("  and %d more: drover node drain --dry-run %s", len(steps)-maxListed,
			p.NodeID))
	}
	return lines
}

// volumeLines returns warnings about the volumes that are lost with the node, or that its drain has to move.
func volumeLines(p *api.RemovalPlan, drains bool) (lines []string) {
	var pooled []string
	var lost []api.RemovalVolume
	for _, v := range p.Volumes {
		switch {
		case v.Replica != "":
			outcome := "A failover loses the writes that the replica lacks."
			if drains {
				outcome = "The drain moves the volume if another node can take it."
			}
			lines = append(lines, fmt.Sprintf("It is the primary of volume %s (namespace %s), which has a replica on "+
				"node %s. %s", v.Name, v.Namespace, v.Replica, outcome))
		case drains && v.Type == api.VolumeTypePool:
			pooled = append(pooled, fmt.Sprintf("  %s (namespace %s)", v.Name, v.Namespace))
		default:
			lost = append(lost, v)
		}
	}
	if len(pooled) > 0 {
		lines = append(lines, fmt.Sprintf("It has the only copy of data in %s. The drain moves each volume that "+
			"another node can take. Whatever remains, such as lost-... snapshots, is lost with the node:",
			cli.Plural(len(pooled), "pool volume")))
		lines = append(lines, pooled...)
	}
	n := len(lost) + p.HiddenVolumes
	if n == 0 {
		return lines
	}
	lines = append(lines, fmt.Sprintf("Warning: it has the only copy of %s. Jobs that need this data cannot run:",
		cli.Plural(n, "volume")))
	for _, v := range lost {
		line := fmt.Sprintf("  %s (namespace %s)", v.Name, v.Namespace)
		if v.Type == api.VolumeTypeCreated && p.Reachable {
			line += "; to keep it, move it first with `drover volume move`"
		}
		lines = append(lines, line)
	}
	if p.HiddenVolumes > 0 {
		lines = append(lines, fmt.Sprintf("  %d that you are not permitted to list", p.HiddenVolumes))
	}
	return lines
}

// writeRemoved reports a completed removal and the remaining steps for the operator.
func writeRemoved(w io.Writer, p *api.RemovalPlan, repeated bool) error {
	label := fmt.Sprintf("%s (%s)", p.Name, cli.ShortID(p.NodeID, false))
	switch {
	case repeated:
		fmt.Fprintf(w, "Node %s is already removed.\n", label)
	case p.Allocations > 0:
		fmt.Fprintf(w, "Removed node %s; its allocations will be replaced.\n", label)
	default:
		fmt.Fprintf(w, "Removed node %s.\n", label)
	}
	if p.Server && p.Voters < p.WantedServers {
		next := "start another agent with --server"
		if p.Secure {
			next = "join a new machine: drover invite"
		}
		fmt.Fprintf(w, "The cluster has %d of %d desired voters. To add one, %s\n", p.Voters, p.WantedServers, next)
	}
	writeExposed(w, p)
	return nil
}

// writeExposed lists the secrets to rotate if the machine was stolen.
func writeExposed(w io.Writer, p *api.RemovalPlan) {
	if p.Server && p.Secure {
		fmt.Fprint(w, "The node was a server. If it was stolen, rotate the keys that it held:\n  drover operator ca "+
			"rotate --distrust\n  drover operator keyring rotate\n  drover operator recovery-code --rotate\n")
	}
	if n := len(p.Variables) + p.HiddenVariables; n > 0 {
		fmt.Fprintf(w, "The node could read %s. If it was stolen, change the values:\n", cli.Plural(n, "variable"))
	}
	for _, v := range p.Variables {
		fmt.Fprintf(w, "  %s (namespace %s)\n", v.Path, v.Namespace)
	}
	if p.HiddenVariables > 0 {
		fmt.Fprintf(w, "  %d that you are not permitted to list\n", p.HiddenVariables)
	}

	if n := len(p.Logins) + p.HiddenLogins; n > 0 {
		fmt.Fprintf(w, "The node could read %s. If it was stolen, change the passwords and log in again:\n",
			cli.Plural(n, "registry login"))
	}
	for _, l := range p.Logins {
		fmt.Fprintf(w, "  %s at %s (namespace %s)\n", l.Username, l.Host, l.Namespace)
	}
	if p.HiddenLogins > 0 {
		fmt.Fprintf(w, "  %d that you are not permitted to list\n", p.HiddenLogins)
	}
}
