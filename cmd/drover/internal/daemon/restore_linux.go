package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/textfile"
	"github.com/drover-io/drover/state"
)

const passiveNote = "The restored cluster takes no backups until you run `drover backup resume`.\n" +
	"Unless this machine was one of its servers, it is also passive until then: surviving nodes cannot\n" +
	"reconnect, and it sends no alerts, launches no periodic jobs and renews no certificates.\n\n"

const scheduledNote = "If this machine has a newer scheduled snapshot, its revocations are applied too.\n"

// membership returns how the agent starts. It reads a backup first, so that wrong input changes nothing on the machine.
func (f *restoreFlags) membership(a *cli.App, cmd *cobra.Command) (*agent.Membership, error) {
	m := &agent.Membership{Restore: f.from, RecoveryCode: f.code(), LostNodes: f.lostNodes}
	info, err := os.Stat(f.from)
	isFile := err == nil && !info.IsDir()
	isLocation := !isFile && (err == nil || isURL(f.from))
	needsLocation := f.lostNodes || !f.at.Time.IsZero()

	switch {
	case f.from == "" && cmd.Flags().Changed("recovery-code"):
		return nil, errors.New("--recovery-code requires a snapshot: specify one with --restore")
	case f.from != "" && !isFile && !isLocation:
		return nil, fmt.Errorf("--restore: %w; name a snapshot file, a mounted backup directory or a bucket", err)
	case !isLocation && !needsLocation:
		if isFile {
			describeSnapshot(a.Out, f.from)
		}
		return m, nil
	case !isLocation:
		return nil, errors.New("--at and --lost-nodes require --restore with a backup location")
	case m.RecoveryCode == "":
		return nil, errors.New("--recovery-code is required: the backups are encrypted with it")
	}

	from, err := locationConfig(a, f.from)
	if err == nil {
		m.Backup, err = backup.Fetch(cmd.Context(), from, m.RecoveryCode, f.at.Time)
	}
	if err != nil {
		return nil, fmt.Errorf("--restore: %w", err)
	}

	if !m.Backup.State.Secured() {
		fmt.Fprintln(a.Out, "The backup is from an open cluster. The restored one is secure: every machine and user "+
			"needs an invitation.")
	}
	describeRestore(a.Out, m.Backup.Backup, f.lostNodes)
	describeAccess(a.Out, m.Backup)
	return m, nil
}

func isURL(text string) bool { return strings.HasPrefix(text, "s3:") || strings.Contains(text, "://") }

// locationConfig reads the same environment as `backup configure`.
func locationConfig(a *cli.App, location string) (store.Config, error) {
	if !isURL(location) {
		dir, err := filepath.Abs(location)
		return store.Config{Location: dir}, err
	}

	cfg := store.Config{
		Location: location, Region: cmp.Or(a.Getenv("AWS_REGION"), a.Getenv("AWS_DEFAULT_REGION")),
		Credentials: store.Credentials{
			AccessKeyID: a.Getenv("AWS_ACCESS_KEY_ID"), SecretAccessKey: a.Getenv("AWS_SECRET_ACCESS_KEY"),
		},
	}
	if a.Getenv("AWS_SESSION_TOKEN") != "" {
		return cfg, errors.New("AWS_SESSION_TOKEN is set, so these credentials will expire; use a permanent access key")
	}
	if file := a.Getenv("AWS_CA_BUNDLE"); file != "" {
		pem, err := os.ReadFile(file)
		if err == nil {
			pem, err = textfile.Decode(pem)
		}
		if err != nil {
			return cfg, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		cfg.CACert = string(pem)
	}
	return cfg, nil
}

func describeRestore(w io.Writer, b *state.Backup, lostNodes bool) {
	date := func(t int64) string { return time.Unix(0, t).UTC().Format(time.RFC3339) }
	fmt.Fprintf(w, "Restoring backup %s, taken at %s.\n", b.ID, date(b.Time))

	if b.Partial() {
		fmt.Fprintln(w, "This backup is partial:")
	}
	for _, v := range b.Volumes {
		if v.Inconsistent != "" {
			fmt.Fprintf(w, "  volume %q in namespace %q may be inconsistent, so its newest consistent backup is used, "+
				"if it has one\n", v.Name, v.Namespace)
		}
		if v.Error == "" {
			continue
		}
		content := "has never been saved"
		if v.Snapshot != "" {
			content = "has its data of " + date(v.Time)
		}
		fmt.Fprintf(w, "  volume %q in namespace %q %s\n", v.Name, v.Namespace, content)
	}
	for _, image := range b.Images {
		if image.Error != "" {
			fmt.Fprintf(w, "  image %s is missing; import it again\n", image.Digest)
		}
	}

	if len(b.Volumes) > 0 && !lostNodes {
		fmt.Fprintln(w, "Volumes wait for their nodes. If those are lost, join the new machines and run "+
			"`drover backup restore --lost-nodes`.")
	}
	fmt.Fprint(w, passiveNote)
}

// describeAccess says up to when the restore knows of revocations.
func describeAccess(w io.Writer, f *backup.Fetched) {
	for _, err := range f.Skipped {
		fmt.Fprintf(w, "Warning: %s\n", err)
	}
	if f.AccessAsOf != f.Backup.Time {
		fmt.Fprintln(w, "Revocations and the audit log come from the newest readable backup.")
	}
	fmt.Fprint(w, RevokedTokensWarning(f.AccessAsOf))
}

// describeSnapshot is describeRestore for a file. The agent reports one that cannot be restored.
func describeSnapshot(w io.Writer, path string) {
	file, err := os.Open(path)
	if err != nil {
		return
	}
	defer func() { _ = file.Close() }() // read-only

	if snap, err := state.ReadSnapshot(file); err == nil {
		fmt.Fprint(w, passiveNote, scheduledNote, RevokedTokensWarning(snap.Date(snap.LatestTime())))
	}
}
