package volume

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// poolKind handles the volumes in storage pools.
func poolKind() kind {
	return kind{types: []string{api.VolumeTypePool}, createFlags: poolCreateFlags, fields: poolFields,
		sections: writeReplication}
}

func poolCreateFlags(_ *cli.App, cmd *cobra.Command) func(*api.VolumeCreateRequest) error {
	flags := addPolicyFlags(cmd)
	return func(req *api.VolumeCreateRequest) error {
		change, err := flags.request()
		if err == nil && change.ChangesPolicy() {
			req.Policy = new(change.ApplyTo(*cmp.Or(req.Policy, &state.VolumePolicy{})))
		}
		return err
	}
}

func poolFields(v *api.VolumeView) []string {
	p, r := v.Pool, v.Replication
	fields := []string{"Primary Node", cli.OrDash(v.NodeName), "Capacity", formatUsage(p),
		"Replicas", fmt.Sprintf("%d of %d ready", r.Verified, p.Policy.Replicas)}
	if p.Policy.Replicas > 0 {
		fields = append(fields, "Replication", "asynchronous, every "+wording.Duration(p.Policy.Interval()))
	}
	return append(fields, "Possible Loss", cli.OrDash(r.LossText), "Failover", r.FailoverText,
		"Snapshots", describeSnapshots(v))
}

// describeSnapshots says when the snapshots of a pool volume are taken.
func describeSnapshots(v *api.VolumeView) string {
	schedules := v.Schedules
	if schedules == nil { // a server below level 8 has no default
		schedules = v.Pool.Policy.Snapshots
	}
	if v.Pool.Policy.NoUpdateSnapshots {
		return formatSchedules(schedules) + "; none before updates"
	}
	return formatSchedules(schedules)
}

func formatUsage(p *state.PoolVolume) string {
	text := cli.Bytes(p.CapacityMB << 20)
	m := p.Primary()
	if m == nil || !p.Created {
		return text
	}
	text += ", " + cli.Bytes(m.Status.UsedMB<<20) + " used"
	if p.Grows {
		text += ", grows as it fills"
	}
	if m.Status.Full {
		text += " (full)"
	}
	if m.Status.CapacityMB > 0 && m.Status.CapacityMB < p.CapacityMB {
		text += ", growing from " + cli.Bytes(m.Status.CapacityMB<<20)
	}
	return text
}

func formatSchedules(schedules []state.SnapshotSchedule) string {
	var out []string
	for _, s := range schedules {
		when := "every " + wording.Duration(s.Every)
		if s.Cron != "" {
			when = fmt.Sprintf("at %q UTC", s.Cron)
		}
		out = append(out, fmt.Sprintf("%s, keep %d", when, s.Keep))
	}
	return cmp.Or(strings.Join(out, "; "), "no schedule")
}

// writeReplication writes the nodes of a pool volume, and its last move and failover.
func writeReplication(w io.Writer, v *api.VolumeView) error {
	var rows [][]string
	for _, m := range v.Replication.Members {
		rows = append(rows, []string{m.NodeName, m.Role, m.Status, cli.OrDash(m.LossText)})
	}
	fmt.Fprintln(w)
	if err := cli.WriteTable(w, "Node|Role|Status|Loss on Failover", rows); err != nil {
		return err
	}
	var text strings.Builder
	names := v.Replication.NodeNames
	if m := v.Pool.LastMove; m != nil {
		result := "completed"
		if m.Problem != "" {
			result = "did not complete: " + m.Problem
		}
		fmt.Fprintf(&text, "\nLast move: from %s to %s at %s, %s.\n", names[m.From], names[m.To],
			cli.Time(m.Ended), result)
	}
	if f := v.Pool.LastFailover; f != nil {
		how := "automatic"
		if f.Manual {
			how = "manual"
		}
		fmt.Fprintf(&text, "\nLast failover: from %s to %s at %s, %s.\n%s", names[f.From], names[f.To],
			cli.Time(f.Time), how, describeLoss(v))
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// describeLoss returns lines that state what the last failover lost, and where those writes may still be.
func describeLoss(v *api.VolumeView) string {
	f := v.Pool.LastFailover
	if f.Resumed {
		return fmt.Sprintf("Node %s had the last primary's image, with all of its writes.\n",
			v.Replication.NodeNames[f.To])
	}

	text := "An unknown amount of writes was lost, because the age of the replica was not known.\n"
	if loss, known := f.Loss(); known {
		text = fmt.Sprintf("At most %s of writes were lost: those after %s.\n",
			(loss + time.Second - 1).Truncate(time.Second), cli.Time(f.LostFrom))
	}
	switch old, name := v.Pool.Member(f.From), v.Replication.NodeNames[f.From]; {
	case old == nil:
	case slices.Contains(old.Status.Keeps, f.Snapshot):
		text += fmt.Sprintf("Node %s has them in the snapshot %s.\n", name, f.Snapshot)
	case old.KeepAs != "":
		text += fmt.Sprintf("If node %s still has them, it will keep them as the snapshot %s.\n", name, f.Snapshot)
	}
	return text
}
