package soak

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
)

const (
	bankVolume = "bank"
	bankCopy   = "bank-copy"
	// bankAudit prints "ok", the sum of all accounts and the number of transfers.
	bankAudit = "PRAGMA integrity_check; SELECT sum(cents) FROM accounts; SELECT n FROM transfers"
	bankTotal = "5000000"
)

// bankJob keeps moving money between the accounts of a 50 MB SQLite database, in a volume with default settings.
func bankJob() *job {
	return &job{namespace: api.DefaultNamespace, id: "bank", kind: service, count: 1, file: `
group "g" {
  volume "data" {
    type   = "host"
    source = "` + bankVolume + `"
    create = true
  }
  task "main" {
    driver = "exec"
    config {
      command = "/bin/sh"
      args = ["-ec", <<-SCRIPT
        cd "$NOMAD_TASK_DIR/data"
        sqlite3 bank.db "PRAGMA journal_mode = WAL; PRAGMA busy_timeout = 30000; BEGIN;
          CREATE TABLE accounts(id INTEGER PRIMARY KEY, cents INT, ref TEXT, note BLOB);
          CREATE INDEX refs ON accounts(ref); CREATE TABLE transfers(n INT); INSERT INTO transfers VALUES (0);
          INSERT INTO accounts SELECT value, 100, hex(randomblob(8)), randomblob(900) FROM generate_series(1, 50000);
          COMMIT"
        touch created
        change="ref = hex(randomblob(8)) WHERE id = (SELECT abs(random()) % 50000 + 1)"
        while sleep 0.05; do
          echo "BEGIN IMMEDIATE; UPDATE accounts SET cents = cents - 7, $change;
            UPDATE accounts SET cents = cents + 7, $change; UPDATE transfers SET n = n + 1; COMMIT;"
        done | sqlite3 -bail -cmd '.timeout 30000' -cmd 'PRAGMA wal_autocheckpoint = 20' bank.db
        SCRIPT
      ]
    }
    action "transfers" {
      command = "/bin/sh"
      args    = ["-ec", "cd $NOMAD_TASK_DIR/data; test -e created; sqlite3 bank.db 'SELECT n FROM transfers'"]
    }
    resources {
      cpu    = 20
      memory = 192
    }
    volume_mount {
      volume      = "data"
      destination = "local/data"
    }
  }
}`}
}

// busyDatabaseRestores checks I46.
func (m *model) busyDatabaseRestores(ctx context.Context) error {
	if !m.backups.enabled {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*m.ConvergeTimeout)
	defer cancel()

	j := bankJob()
	m.log("job run %s", j.id)
	if err := m.submit(ctx, j, spec{}); err != nil {
		return err
	}
	committed, err := m.awaitTransfers(ctx, j, 0)
	if err != nil {
		return err
	}

	v, _, err := m.cluster.API(m.nextNode()).Volume(ctx, bankVolume, api.QueryOptions{})
	if err != nil {
		return err
	}
	if v.Pool == nil || !v.Pool.Grows {
		return fmt.Errorf("a volume with default settings is not a pool volume that grows: %+v", v.Volume)
	}

	m.log("backup create after %d transfers", committed)
	b, err := m.cluster.API(m.nextNode()).CreateBackup(ctx, nil)
	if err != nil {
		return err
	}
	if b.Partial {
		return fmt.Errorf("backup %s is partial: %q", b.ID, unsaved(b))
	}

	if err := m.restoreBank(ctx, b); err != nil {
		return err
	}
	restored, err := m.auditBank(ctx)
	if err != nil {
		return fmt.Errorf("backup %s: %w", b.ID, err)
	}
	if restored < committed {
		return fmt.Errorf("backup %s has %d transfers, but %d had been committed", b.ID, restored, committed)
	}

	if _, err := m.awaitTransfers(ctx, j, restored); err != nil {
		return fmt.Errorf("after the backup: %w", err)
	}
	m.log("SUMMARY %s restored a busy SQLite database intact, with %d transfers", b.ID, restored)
	return m.stop(ctx, j, true)
}

// awaitTransfers returns the number of committed transfers once it exceeds n.
func (m *model) awaitTransfers(ctx context.Context, j *job, n int) (committed int, err error) {
	err = m.eventually(ctx, func() error {
		out, err := m.kernel.RunAction(ctx, m.nextNode(), j.id, "transfers")
		if committed = atoiOrZero(strings.TrimSpace(out)); err == nil && committed <= n {
			return fmt.Errorf("the database has %q transfers, want more than %d", out, n)
		}
		return err
	})
	return committed, err
}

func (m *model) restoreBank(ctx context.Context, b *api.Backup) error {
	m.log("backup restore --volume %s --as %s --at %s", bankVolume, bankCopy, b.ID)
	if err := m.write(ctx, api.DefaultNamespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.RestoreBackup(ctx, bankVolume, &api.BackupRestoreRequest{As: bankCopy, At: b.Time}, w))
	}); err != nil {
		return err
	}

	complete := func(r api.BackupRestore) bool { return r.Name == bankCopy && r.Status == api.RestoreComplete }
	return m.eventually(ctx, func() error {
		all, _, err := m.cluster.API(m.nextNode()).BackupRestores(ctx, api.QueryOptions{})
		if err == nil && !slices.ContainsFunc(all, complete) {
			return fmt.Errorf("the restore is not complete: %+v", all)
		}
		return err
	})
}

// auditBank checks the restored database with SQLite's own program, and returns its number of transfers.
func (m *model) auditBank(ctx context.Context) (transfers int, _ error) {
	dir, err := os.MkdirTemp("", "bank-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir) // temporary

	archive, err := m.cluster.API(m.nextNode()).ExportVolume(ctx, bankCopy, api.VolumeExportRequest{},
		api.QueryOptions{})
	if err != nil {
		return 0, err
	}
	defer archive.Close() // only read

	extract := exec.CommandContext(ctx, "tar", "-x", "-C", dir)
	extract.Stdin = archive
	if out, err := extract.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("extract the restored volume: %w: %s", err, out)
	}

	out, err := exec.CommandContext(ctx, "sqlite3", filepath.Join(dir, "bank.db"), bankAudit).CombinedOutput()
	count, intact := strings.CutPrefix(string(out), "ok\n"+bankTotal+"\n")
	if err != nil || !intact {
		return 0, fmt.Errorf("the restored database is damaged (%v): %.500s", err, out)
	}
	return strconv.Atoi(strings.TrimSpace(count))
}
