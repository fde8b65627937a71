package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/values"
)

func newConfigure(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Settings"}
	cmd := &cobra.Command{
		Use:   "configure [<location>]",
		Short: "Set where and how often the cluster is backed up",
		Long: `Back up the cluster's state, volumes and imported images to a location: an
S3-compatible bucket, as s3:https://HOST/BUCKET/PREFIX, or the absolute path of a
directory that all servers have mounted. The leader writes, reads and deletes a test
object before it stores the settings. A setting that you omit is kept.

If you name a bucket, its credentials are read from AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY. They are stored encrypted, and cannot be read back.

This requires a management token, or root on a server.`,
		Example: "  drover backup configure s3:https://s3.example.com/bucket/prod --every 1h\n" +
			"  drover backup configure /mnt/backup\n" +
			"  drover backup configure --keep-daily 30 --upload-limit 10MiB",
		SuggestFor: []string{"enable", "init", "schedule", "setup"},
		Args:       cli.RangeArgs(0, 1),
	}
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		req, err := settingsRequest(a, cmd.Flags(), args)
		if err != nil {
			return err
		}

		status, err := c.ConfigureBackups(ctx, req)
		if err != nil {
			return err
		}
		return s.Print(a.Out, status, func(w io.Writer) error { return printConfigured(w, status, len(args) > 0) })
	})

	fs := cmd.Flags()
	fs.String("every", "", "`duration` between backups, or 0 for backups on request only (initially 1h)")
	fs.Int("keep-hourly", 0, "`number` of hourly backups to keep (initially 24)")
	fs.Int("keep-daily", 0, "`number` of daily backups to keep (initially 14)")
	fs.Int("keep-monthly", 0, "`number` of monthly backups to keep (initially 6)")
	fs.String("upload-limit", "", "`size` that the cluster may upload per second, such as 10MiB, or 0 for no limit")
	fs.String("bucket-region", "", "`region` of the bucket (AWS_REGION)")
	fs.String("bucket-ca-cert", "", "`file` with the CA certificate of the bucket's server (AWS_CA_BUNDLE)")
	s.AddJSONFlags(cmd)
	return cmd
}

func settingsRequest(a *cli.App, fs *pflag.FlagSet, args []string) (*api.BackupSettingsRequest, error) {
	req := &api.BackupSettingsRequest{}
	if len(args) > 0 {
		if err := setLocation(a, fs, req, args[0]); err != nil {
			return nil, err
		}
	}

	count := func(text any) (int, error) {
		n, err := values.Int(text)
		return int(n), err
	}
	file := func(path any) (string, error) {
		if path == "" {
			return "", nil
		}
		return a.ReadText(fmt.Sprint(path), api.DefaultMaxBody/2)
	}

	err := errors.Join(
		parseFlag(fs, "every", &req.Every, values.Duration),
		parseFlag(fs, "keep-hourly", &req.KeepHourly, count),
		parseFlag(fs, "keep-daily", &req.KeepDaily, count),
		parseFlag(fs, "keep-monthly", &req.KeepMonthly, count),
		parseFlag(fs, "upload-limit", &req.UploadLimit, values.Bytes().Parse),
		parseFlag(fs, "bucket-region", &req.Region, values.String),
		parseFlag(fs, "bucket-ca-cert", &req.CACert, file),
	)
	if err == nil && *req == (api.BackupSettingsRequest{}) {
		return nil, errors.New("specify a location, such as s3:https://s3.example.com/bucket/prod, or a setting to " +
			"change; `drover backup status` shows the settings")
	}
	return req, err
}

// setLocation also reads the environment of a bucket. Without a location, that may belong to another account.
func setLocation(a *cli.App, fs *pflag.FlagSet, req *api.BackupSettingsRequest, location string) error {
	req.Location = location
	switch {
	case !strings.HasPrefix(location, "s3:"):
		return nil
	case a.Getenv("AWS_SESSION_TOKEN") != "":
		return errors.New("AWS_SESSION_TOKEN is set, so these credentials will expire; use a permanent access key")
	}

	id, secret := a.Getenv("AWS_ACCESS_KEY_ID"), a.Getenv("AWS_SECRET_ACCESS_KEY")
	if id != "" || secret != "" {
		req.Credentials = &api.BackupCredentials{AccessKeyID: id, SecretAccessKey: secret}
	}

	var err error
	for flag, value := range map[string]string{
		"bucket-region":  cmp.Or(a.Getenv("AWS_REGION"), a.Getenv("AWS_DEFAULT_REGION")),
		"bucket-ca-cert": a.Getenv("AWS_CA_BUNDLE"),
	} {
		if value != "" && !fs.Changed(flag) {
			err = errors.Join(err, fs.Set(flag, value))
		}
	}
	return err
}

// parseFlag sets a field of the request if its flag was given.
func parseFlag[T any](fs *pflag.FlagSet, name string, field **T, parse func(any) (T, error)) error {
	if !fs.Changed(name) {
		return nil
	}

	value, err := parse(fs.Lookup(name).Value.String())
	if err != nil {
		return fmt.Errorf("--%s: %w", name, err)
	}
	*field = &value
	return nil
}

func printConfigured(w io.Writer, status *api.BackupStatus, hasLocation bool) error {
	fmt.Fprintln(w, "Saved the backup settings.")
	err := cli.WriteKeyValues(w, settingsFields(status.Settings)...)

	switch {
	case status.Paused:
		fmt.Fprintln(w, "\n"+pausedNote)
	case hasLocation:
		fmt.Fprintln(w, "\nNo backup can be read without the recovery code. Print it with "+
			"`drover operator recovery-code`,\nand store it outside the cluster.")
	}
	return err
}

func newDisable(a *cli.App) *cobra.Command {
	done := func(*api.BackupStatus) string { return "Disabled backups. No backup was deleted." }
	return withChange(a, (*api.Client).DisableBackups, done, &cobra.Command{
		Use:   "disable",
		Short: "Stop taking backups, or accept having none",
		Long: `Remove the location and its credentials from the cluster. The backups at the location
remain, and no longer expire.

This also accepts that the volumes have no backup, so "drover health" stops reporting
them until you configure a location.`,
		Example:    "  drover backup disable",
		SuggestFor: []string{"stop", "pause"},
	})
}

func newResume(a *cli.App) *cobra.Command {
	done := func(status *api.BackupStatus) string {
		if !status.Configured {
			return "The cluster is active. It has no backup location."
		}
		return "Resumed backups. Only this cluster writes to the location now."
	}
	return withChange(a, (*api.Client).ResumeBackups, done, &cobra.Command{
		Use:   "resume",
		Short: "Declare that a restored cluster replaces the original",
		Long: `A restored cluster is passive, and only reads from the backup location. After this command,
surviving nodes reconnect, alerts, periodic jobs and certificate orders start, and only this
cluster writes and deletes backups. It is refused while a server of the original responds.
Periodic jobs skip the runs that were due since the backup, which the original may have started.

Do not run it in a rehearsal. If you have, run it on the original to take the location back.`,
		Example: "  drover backup resume",
	})
}

// withChange completes a command that sends one request without arguments.
func withChange(
	a *cli.App, change func(*api.Client, context.Context) (*api.BackupStatus, error),
	done func(*api.BackupStatus) string, cmd *cobra.Command,
) *cobra.Command {
	s := cli.Output{ExampleField: "Configured"}
	s.AddJSONFlags(cmd)

	cmd.Args = cli.RangeArgs(0, 0)
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
		status, err := change(c, ctx)
		if err != nil {
			return err
		}
		return s.Print(a.Out, status, func(w io.Writer) error {
			_, err := fmt.Fprintln(w, done(status))
			return err
		})
	})
	return cmd
}
