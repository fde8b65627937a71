package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/drover-io/drover/e2e/postgres"
)

// checkoutJob is an application that migrates the database. It has the verbs database and directory of the programs.
const checkoutJob = `variable "migration" {
  default = "SELECT 1"
}

job "checkout" {
  group "app" {
    update {
      snapshot         = [%[1]q]
      min_healthy_time = "1s"
    }

    network {
      mode = "host"
    }

    task "app" {
      driver = "exec"

      config {
        command = "/bin/sleep"
        args    = ["infinity"]
      }

      template {
        destination = "local/database.env"
        env         = true
        change_mode = "noop"
        data        = <<-END
          {{ range nomadService %[1]q }}
          PGHOST={{ .Address }}
          PGPORT={{ .Port }}
          {{ end }}
        END
      }

      before_deploy {
        command = "%[2]s/psql --no-psqlrc --username postgres --command '${var.migration}'"
      }

      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
`

// undoMigration releases a migration that drops a column of the database, and reverts it with the data.
func (d *demo) undoMigration(ctx context.Context) error {
	if d.db == nil {
		return nil
	}
	programs, err := postgres.Programs()
	if err != nil {
		return err
	}
	via, file := d.bed.Nodes[1], filepath.Join(d.dir, "checkout.nomad.hcl")
	if err := os.WriteFile(file, fmt.Appendf(nil, checkoutJob, d.db.Name, programs), 0o644); err != nil {
		return err
	}
	if err := via.Do(ctx, "job", "run", file); err != nil {
		return err
	}

	d.printStep("An application has snapshot = [%q] in its update block. Its next release drops the wrong column.",
		d.db.Name)
	err = d.runCommand(ctx, via, "job", "run", "--var", "migration=ALTER TABLE orders DROP price", file)
	if err != nil {
		return err
	}
	columns, err := d.db.psql(ctx, "SELECT * FROM orders LIMIT 2")
	if err != nil || strings.Contains(columns, "price") {
		return errors.Join(errors.New("the migration has not dropped the column"), err)
	}

	d.printStep("The prices are gone. One command returns to the old release, with the data from before its update:")
	start := time.Now()
	if err := d.runCommand(ctx, via, "job", "revert", "checkout", "--data", "--yes"); err != nil {
		return err
	}
	if err := d.db.WaitResponding(ctx); err != nil {
		return err
	}

	d.printStep("After %.1f s, the prices are back:", time.Since(start).Seconds())
	orders, err := d.db.psql(ctx, sumOrders)
	if err == nil && orders != d.db.orders {
		err = errors.New("the orders differ from those before the migration")
	}
	return err
}
