package volume

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// defaultKeep is the number of snapshots that a schedule keeps by default, as in a job file.
const defaultKeep = 7

// policyFlags are the flags that set the policy of a pool volume.
type policyFlags struct {
	cmd                     *cobra.Command
	replicas                int
	interval, failoverAfter string
	maxLoss                 string
	snapshots               []string
}

func addPolicyFlags(cmd *cobra.Command) *policyFlags {
	f, fs := &policyFlags{cmd: cmd}, cmd.Flags()
	fs.IntVar(&f.replicas, "replicas", 0, "number of asynchronous replicas on other nodes")
	fs.StringVar(&f.interval, "replication-interval", "", "time between transfers to a replica (default 10s)")
	fs.StringVar(&f.failoverAfter, "failover-after", "",
		"how long a singleton waits for the primary node before it fails over and loses the latest writes (default 5m)")
	fs.StringVar(&f.maxLoss, "max-loss", "",
		"longest period of writes that an automatic failover may lose (default: twice the interval plus 1m)")
	fs.StringArrayVar(&f.snapshots, "snapshot", nil,
		`schedule in place of the daily one: "every=1h,keep=24", "cron=0 3 * * *,keep=14" or "none" (repeatable)`)
	return f
}

// request returns the changes that the flags specify.
func (f *policyFlags) request() (req api.VolumeUpdateRequest, err error) {
	if f.cmd.Flags().Changed("replicas") {
		req.Replicas = &f.replicas
	}
	if req.ReplicationInterval, err = optionalDuration("--replication-interval", f.interval); err != nil {
		return req, err
	}
	if req.FailoverAfter, err = optionalDuration("--failover-after", f.failoverAfter); err != nil {
		return req, err
	}
	if req.MaxLoss, err = optionalDuration("--max-loss", f.maxLoss); err != nil {
		return req, err
	}
	if len(f.snapshots) == 0 {
		return req, nil
	}
	schedules := []state.SnapshotSchedule{}
	for _, text := range f.snapshots {
		if text == "none" && len(f.snapshots) == 1 {
			break
		}
		s, err := parseSchedule(text)
		if err != nil {
			return req, fmt.Errorf("--snapshot %q: %w", text, err)
		}
		schedules = append(schedules, s)
	}
	req.Snapshots = &schedules
	return req, nil
}

// addBackupFlag adds --backup. The function returns its value, or nil if it was not given.
func addBackupFlag(cmd *cobra.Command) func() *bool {
	backup := cmd.Flags().Bool("backup", true, "include the volume in off-site backups; --backup=false excludes it")
	return func() *bool {
		if cmd.Flags().Changed("backup") {
			return backup
		}
		return nil
	}
}

// optionalDuration parses a duration, and returns nil for "".
func optionalDuration(field, text string) (*time.Duration, error) {
	if text == "" {
		return nil, nil
	}
	d, err := values.Duration(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", field, err)
	}
	return &d, nil
}

// parseSchedule parses "every=DURATION,keep=N" or "cron=EXPRESSION,keep=N", in either order.
func parseSchedule(text string) (s state.SnapshotSchedule, err error) {
	usage := errors.New(`expected "every=DURATION,keep=N" or "cron=EXPRESSION,keep=N"`)
	fields, key := map[string]string{}, ""
	for part := range strings.SplitSeq(text, ",") {
		name, value, found := strings.Cut(strings.TrimSpace(part), "=")
		switch {
		case !found && key == "cron": // a list in the expression
			fields[key] += "," + part
		case !found || fields[name] != "" || !slices.Contains([]string{"every", "cron", "keep"}, name):
			return s, usage
		default:
			key = name
			fields[key] = value
		}
	}
	if (fields["every"] == "") == (fields["cron"] == "") {
		return s, usage
	}
	keep, err := strconv.Atoi(cmp.Or(fields["keep"], strconv.Itoa(defaultKeep)))
	if err != nil {
		return s, fmt.Errorf("keep: must be a number, not %q", fields["keep"])
	}
	return snapshotBlock{Every: fields["every"], Cron: fields["cron"], Keep: &keep}.schedule()
}

// snapshotBlock is a snapshot schedule in a volume file.
type snapshotBlock struct {
	Every string `hcl:"every,optional"`
	Cron  string `hcl:"cron,optional"`
	Keep  *int   `hcl:"keep,optional"`
}

func (b snapshotBlock) schedule() (state.SnapshotSchedule, error) {
	s := state.SnapshotSchedule{Cron: b.Cron, Keep: *cmp.Or(b.Keep, new(defaultKeep))}
	every, err := optionalDuration("every", b.Every)
	if every != nil {
		s.Every = *every
	}
	return s, err
}

// policy returns the policy that a file specifies, or nil.
func (f *volumeFile) policy() (*state.VolumePolicy, error) {
	change := api.VolumeUpdateRequest{Replicas: f.Replicas}
	var err error
	if change.ReplicationInterval, err = optionalDuration("replication_interval", f.ReplicationInterval); err != nil {
		return nil, err
	}
	if change.FailoverAfter, err = optionalDuration("failover_after", f.FailoverAfter); err != nil {
		return nil, err
	}
	if change.MaxLoss, err = optionalDuration("max_loss", f.MaxLoss); err != nil {
		return nil, err
	}
	var schedules []state.SnapshotSchedule
	for _, b := range f.Snapshots {
		s, err := b.schedule()
		if err != nil {
			return nil, fmt.Errorf("snapshot: %w", err)
		}
		schedules = append(schedules, s)
		change.Snapshots = &schedules
	}
	if !change.ChangesPolicy() {
		return nil, nil
	}
	return new(change.ApplyTo(state.VolumePolicy{})), nil
}
