package backup

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newCreate(a *cli.App) *cobra.Command {
	var s cli.Output
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Take a backup now",
		Long: `Back up the cluster's state, volumes and imported images, and show the progress. The
exit code is 1 unless everything was saved consistently. The backup continues if you
interrupt the command.`,
		Example:    "  drover backup create",
		SuggestFor: []string{"now", "run", "save"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			p := newProgress(a)
			b, err := c.CreateBackup(ctx, p.update)
			p.erase()
			if err != nil {
				return err
			}

			err = s.Print(a.Out, b, func(w io.Writer) error { return printCreated(w, b) })
			if err == nil && b.Partial {
				return cli.ExitCode(cli.ExitFailure)
			}
			return err
		}),
	}
	s.AddJSONFlags(cmd)
	return cmd
}

func printCreated(w io.Writer, b *api.Backup) error {
	volumes, images := len(b.Volumes), len(b.Images)

	for _, v := range b.Volumes {
		if v.Error == "" && v.Inconsistent != "" {
			fmt.Fprintln(w, inconsistentText(v.Namespace, v.Name, v.Inconsistent))
		}
		if v.Error == "" {
			continue
		}
		volumes--
		fmt.Fprintf(w, "Volume %s was not saved: %s\n", volumeName(v.Namespace, v.Name), cli.OneLine(v.Error))
		if v.Snapshot == "" {
			fmt.Fprintln(w, "  The backup has none of its data.")
		} else {
			fmt.Fprintf(w, "  The backup has its data of %s.\n", cli.Time(v.Time))
		}
	}

	for _, image := range b.Images {
		if image.Error != "" {
			images--
			fmt.Fprintf(w, "Image %.19s was not saved: %s\n", image.Digest, cli.OneLine(image.Error))
		}
	}

	_, err := fmt.Fprintf(w, "Backup %s is %s. It saved the state, %s and %s in %s.\n", b.ID, completeness(*b),
		cli.Plural(volumes, "volume"), cli.Plural(images, "image"), duration(*b))
	return err
}

func inconsistentText(namespace, name, reason string) string {
	return fmt.Sprintf("Volume %s may be inconsistent: %s", volumeName(namespace, name), cli.OneLine(reason))
}

func completeness(b api.Backup) string {
	switch {
	case len(b.Damaged) > 0:
		return "damaged"
	case b.Partial:
		return "partial"
	case b.Unverified:
		return "unverified"
	}
	return "complete"
}

func duration(b api.Backup) string {
	return max(time.Duration(b.Finished-b.Time).Round(time.Second), time.Second).String()
}

func newVerify(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Time"}
	var compare bool
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Read and verify all backups",
		Long: `Make the leader download all data at the location and check it. The exit code is 1 if
a part is damaged or cannot be read, or if the newest backup has an inconsistent volume.
Without this command, the leader verifies a part of the data each day.

With --compare, first take a backup, and compare every file of its pool volumes with the
snapshot that it was taken from. The exit code is 1 if a file differs, or if a pool volume
could not be compared.`,
		Example:    "  drover backup verify\n  drover backup verify --compare",
		SuggestFor: []string{"check", "test"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			verify := c.VerifyBackups
			if compare {
				verify = c.CompareBackup
			}

			p := newProgress(a)
			v, err := verify(ctx, p.update)
			p.erase()
			if err != nil {
				return err
			}

			err = s.Print(a.Out, v, func(w io.Writer) error { return printVerification(w, v) })
			if err == nil && len(v.Errors) > 0 {
				return cli.ExitCode(cli.ExitFailure)
			}
			return err
		}),
	}
	cmd.Flags().BoolVar(&compare, "compare", false, "take a backup and compare it with its snapshots")
	s.AddJSONFlags(cmd)
	return cmd
}

func printVerification(w io.Writer, v *api.BackupVerification) error {
	if c := v.Comparison; c != nil && c.Equal > 0 {
		fmt.Fprintf(w, "Backup %s equals its snapshot for %s.\n", c.Backup, cli.Plural(c.Equal, "pool volume"))
	}
	if c := v.Comparison; c != nil && c.Live > 0 {
		fmt.Fprintf(w, "Not compared: %s without a snapshot.\n", cli.Plural(c.Live, "volume"))
	}

	summary := "Verified all backups."
	for _, e := range v.Errors {
		fmt.Fprintln(w, verifyErrorText(e))
		summary = "The verification failed. `drover health` shows what to do."
	}

	_, err := fmt.Fprintln(w, summary)
	return err
}

func verifyErrorText(e api.BackupVerifyError) string {
	subject := "Repository " + e.Repository
	if e.Volume != "" {
		subject = "The backups of volume " + volumeName(e.Namespace, e.Volume)
	}
	return subject + " failed verification: " + cli.OneLine(e.Error)
}
