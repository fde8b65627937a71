package backup

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/errs"
)

const pausedNote = "Backups are paused, because this cluster was restored. Unless this is a rehearsal, run " +
	"`drover backup resume`."

func newStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Volumes"}
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show the settings, each volume's newest backup, and restores",
		Example: "  drover backup status",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			status, _, err := c.BackupStatus(ctx, api.QueryOptions{})
			if err != nil {
				return err
			}
			restores, _, err := c.BackupRestores(ctx, api.QueryOptions{})
			if err != nil {
				return err
			}

			r := report{status, restores}
			return s.Print(a.Out, r, func(w io.Writer) error { return r.print(w, time.Now()) })
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

// report is the output of the status command.
type report struct {
	*api.BackupStatus
	Restores []api.BackupRestore
}

func (r report) print(w io.Writer, now time.Time) (err error) {
	lines := restoreNotes(r.Restores)
	switch {
	case r.Configured:
		err = errs.First(cli.WriteKeyValues(w, statusFields(r.BackupStatus, now)...), printVolumes(w, r.Volumes, now))
		lines = append(notes(r.BackupStatus), lines...)
	case r.Declined:
		_, err = fmt.Fprintln(w, "Backups are disabled. To enable them, set a location with `drover backup configure`.")
	default:
		_, err = fmt.Fprintln(w, "Backups are not configured. Set a location with `drover backup configure`.")
	}

	err = errs.First(err, printRestores(w, r.Restores))
	if len(lines) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(lines, "\n"))
	}
	return err
}

func settingsFields(s *api.BackupSettings) []string {
	if s == nil {
		return nil
	}

	schedule := "on request"
	if s.Every > 0 {
		schedule = "every " + strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(s.Every.String())
	}

	keep := s.Retention
	fields := []string{"Location", s.Location, "Schedule", schedule,
		"Retention", fmt.Sprintf("%d hourly, %d daily, %d monthly", keep.Hourly, keep.Daily, keep.Monthly)}
	if s.Region != "" {
		fields = append(fields, "Bucket Region", s.Region)
	}
	if s.UploadLimit > 0 {
		fields = append(fields, "Upload Limit", cli.Bytes(s.UploadLimit)+"/s")
	}
	return fields
}

func statusFields(status *api.BackupStatus, now time.Time) []string {
	fields := settingsFields(status.Settings)
	last := ago(status.Last, now)
	switch {
	case status.Complete == status.Last:
		fields = append(fields, "Last Backup", last)
	case status.Damaged:
		fields = append(fields, "Last Backup", last+" (damaged)", "Last Complete", ago(status.Complete, now))
	default:
		fields = append(fields, "Last Backup", last+" (partial)", "Last Complete", ago(status.Complete, now))
	}

	switch {
	case status.Paused:
		fields = append(fields, "Next Backup", "paused")
	case status.Next != 0:
		fields = append(fields, "Next Backup", cli.Time(status.Next))
	}

	if v := status.Verification; v != nil {
		fields = append(fields, "Verified", verified(v.Time, len(v.Errors) > 0, now))
	}
	if status.Progress != nil {
		fields = append(fields, "Progress", progressText(*status.Progress))
	}
	return fields
}

func ago(at int64, now time.Time) string {
	if at == 0 {
		return "never"
	}
	return cli.Ago(at, now)
}

func verified(at int64, failed bool, now time.Time) string {
	if failed && at == 0 { // a backup or an unfinished verification found the damage
		return "failed"
	}
	if failed {
		return "failed " + ago(at, now)
	}
	return ago(at, now)
}

func printVolumes(w io.Writer, volumes []api.BackupVolumeStatus, now time.Time) error {
	if len(volumes) == 0 {
		return nil
	}

	var rows [][]string
	for _, v := range volumes {
		size, verification := "-", "-"
		if v.Time != 0 {
			size, verification = cli.Bytes(v.Bytes), verified(v.VerifiedAt, v.VerifyError != "", now)
		}
		rows = append(rows, []string{v.Name, v.Namespace, v.Type, cli.OrDash(v.Node),
			strings.ReplaceAll(v.Coverage, "-", " "), ago(v.Time, now), size, verification})
	}

	fmt.Fprintln(w)
	return cli.WriteTable(w, "Volume|Namespace|Type|Node|Coverage|Last Backup|Size|Verified", rows)
}

// notes returns the errors, which a table would truncate.
func notes(status *api.BackupStatus) (lines []string) {
	if status.Paused {
		lines = append(lines, pausedNote)
	}
	if status.Error != "" {
		lines = append(lines, cli.UpperFirst(cli.OneLine(status.Error)))
	}

	for _, v := range status.Volumes {
		if v.Error != "" {
			lines = append(lines, fmt.Sprintf("Volume %s was not saved: %s", volumeName(v.Namespace, v.Name),
				cli.OneLine(v.Error)))
		}
		if v.Inconsistent != "" {
			lines = append(lines, inconsistentText(v.Namespace, v.Name, v.Inconsistent))
		}
		if v.VerifyError != "" && status.Verification == nil {
			lines = append(lines, verifyErrorText(api.BackupVerifyError{Namespace: v.Namespace, Volume: v.Name,
				Error: v.VerifyError}))
		}
	}

	if status.Verification != nil {
		for _, e := range status.Verification.Errors {
			lines = append(lines, verifyErrorText(e))
		}
	}
	return lines
}
