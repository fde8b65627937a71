package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/need"
)

// TestRevertDataPostgres undoes migrations of the host's PostgreSQL.
func TestRevertDataPostgres(t *testing.T) {
	inDataSuite(t)
	programs, err := postgres.Programs()
	if err != nil {
		need.Missing(t, "the package postgresql")
	}
	c := newDataCluster(t, 1, 2)

	dir := filepath.Dir(programs)
	paths := []string{"/usr/share/postgresql/" + filepath.Base(dir), "/usr/share/zoneinfo/UTC",
		dir + "/lib/plpgsql.so", dir + "/lib/dict_snowball.so"}
	for name := range strings.FieldsSeq("postgres initdb psql pg_isready pgbench") {
		paths = append(paths, programs+"/"+name)
	}
	c.importScript(t, "postgres", image.Config{User: "999", StopSignal: "SIGINT",
		Env: []string{"PATH=/bin:" + programs, "PGDATA=/data/pg", "PGHOST=127.0.0.1"}}, paths...)

	t.Run("before", c.revertBefore)
	t.Run("one-shot service", c.revertOneShot)
	t.Run("two volumes", c.revertTwoVolumes)
}

// wantRows waits until the task db of a job returns rows for a query.
func (c *dataCluster) wantRows(t *testing.T, job, sql, want string) {
	t.Helper()
	var got string
	c.await(t, sql, func(ctx context.Context) (err error) {
		got, err = c.try(ctx, "exec", "--task", "db", job, "--", "psql", "-qAtc", sql)
		return err
	})
	if got = strings.Join(strings.Fields(got), " "); got != want {
		t.Fatalf("%s: got %q, want %q", sql, got, want)
	}
}

// shopProject has the verbs name, release, further keys of web, and further services.
const shopProject = `name: %s
x-app: &app
  image: postgres:1
  init: true
  stop_signal: SIGTERM
  environment: {PGHOST: db, RELEASE: v%d}
  depends_on: {db: {condition: service_healthy}}
services:
  db:
    image: postgres:1
    restart: always
    volumes: [data:/data]
    healthcheck: {test: pg_isready, interval: 1s, start_period: 2m}
  web:
    <<: *app
    restart: always
    command: sleep 100000
    %s
  %s
volumes:
  data:
    x-drover: {capacity: 256MiB, replicas: 1}
`

const (
	createUsers = `CREATE TABLE IF NOT EXISTS users AS SELECT 'ann' AS name, 'ann@example.com' AS email`
	dropEmail   = `ALTER TABLE users DROP email`
)

func (c *dataCluster) wantRelease(t *testing.T, job, release string) {
	t.Helper()
	wantOutput(t, c.run(t, "exec", "--task", "web", job, "--", "sh", "-c", "echo release $RELEASE"), "release "+release)
}

func (c *dataCluster) revertBefore(t *testing.T) {
	apply := func(release int, sql string) []string {
		before := fmt.Sprintf("x-drover: {before: %q}", `psql -c "`+sql+`"`)
		return applyArgs(t, fmt.Sprintf(shopProject, "shop", release, before, ""))
	}

	runSteps(t, []step{
		{"the volume has a replica", func(t *testing.T) {
			args := apply(1, createUsers)
			c.run(t, args...)
			c.await(t, "replicate", prints(c.via, "1 of 1 ready", "volume", "status", "shop_data"))

			compose := cmp.Or(os.Getenv("PEERS_BIN"), "/usr/bin") + "/docker-compose"
			out, err := exec.CommandContext(t.Context(), compose, "-f", args[len(args)-1], "config").CombinedOutput()
			if err != nil || !strings.Contains(string(out), "shop_data") {
				t.Errorf("docker-compose config: %v\n%s", err, out)
			}
		}},
		{"the column returns", func(t *testing.T) {
			c.wantRows(t, "shop", "INSERT INTO users VALUES ('bob', 'bob@example.com')", "")
			c.run(t, apply(2, dropEmail)...)
			c.wantRows(t, "shop", "INSERT INTO users VALUES ('cy'); TABLE users", "ann bob cy")

			wantOutput(t, c.run(t, "stack", "revert", "shop", "--data", "--yes"), "before-restore-")
			c.wantRows(t, "shop", "SELECT email FROM users", "ann@example.com bob@example.com")
			c.wantRelease(t, "shop", "v1")
		}},
		{"later rows are in a snapshot", func(t *testing.T) {
			aside, file := c.wantSnapshots(t, "shop_data", "before-restore-", 1)[0], t.TempDir()+"/aside.tar"
			c.run(t, "volume", "export", "shop_data", file, "--snapshot", aside)
			c.run(t, "volume", "create", "aside", "--capacity", "256MiB")
			c.run(t, "volume", "import", "aside", file)
			c.run(t, "deploy", "postgres:1", "--name", "db", "--volume", "aside:/data", "--volume-size", "256MiB")
			c.wantRows(t, "db", "TABLE users", "ann bob cy")
			c.run(t, "job", "stop", "db")
		}},
		{"going forward repeats the migration", func(t *testing.T) {
			c.run(t, "stack", "revert", "shop", "--to", "1")
			c.wantRows(t, "shop", "TABLE users", "ann bob")
			c.wantRelease(t, "shop", "v2")
			c.run(t, "job", "stop", "shop")
		}},
	})
}

func (c *dataCluster) revertOneShot(t *testing.T) {
	apply := func(release int, sql string) {
		const web = "depends_on: {migrate: {condition: service_completed_successfully}}"
		migrate := fmt.Sprintf("migrate: {<<: *app, command: [psql, -c, %q]}", sql)
		c.run(t, applyArgs(t, fmt.Sprintf(shopProject, "once", release, web, migrate))...)
	}
	apply(1, createUsers)
	apply(2, dropEmail)
	c.wantRows(t, "once", "TABLE users", "ann")

	list, err := c.via.API.VolumeSnapshots(t.Context(), "once_data", api.QueryOptions{})
	if err != nil || len(list.Snapshots) == 0 || list.Snapshots[0].Name != "update-once-1" {
		t.Fatalf("the snapshots are %+v (%v)", list, err)
	}
	allocs, err := allocations(t.Context(), c.via, "once")
	must(t, err)
	var placed int64
	for _, a := range allocs {
		if a.TaskGroup == "migrate" && a.JobVersion == 1 {
			placed = a.CreateTime
		}
	}
	if taken := list.Snapshots[0].Time; placed < taken { // all machines have the host's clock
		t.Errorf("the migration was placed at %d, before the snapshot at %d", placed, taken)
	}

	c.run(t, "job", "revert", "once", "--data", "--yes")
	c.wantRows(t, "once", "SELECT email FROM users", "ann@example.com")
	c.wantRelease(t, "once", "v1")
	c.run(t, "job", "stop", "once")
}

// revertTwoVolumes restores another job's database, which is under load and has its log in a second volume.
func (c *dataCluster) revertTwoVolumes(t *testing.T) {
	file := c.printed(t, "postgres:1", "--name", "bank", "--port", "5432", "--memory", "512", "--env", "WAL=/wal",
		"--volume", "/data", "--volume-size", "256MiB")
	c.run(t, "job", "run", jobFile(t, strings.NewReplacer(`task "bank" {`, `volume "wal" {
		  source   = "bank-wal"
		  capacity = "256MiB"
		}
		task "db" {
		  volume_mount {
		    volume      = "wal"
		    destination = "/wal"
		  }`).Replace(file)))
	c.run(t, "exec", "bank", "--", "pgbench", "--initialize")
	c.run(t, "deploy", "postgres:1", "--name", "teller", "--env", "PGHOST=bank", "--kill-timeout", "1s", "--snapshot",
		"bank-data", "--", "sleep", "100000")

	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() {
		_, _ = c.try(ctx, "exec", "bank", "--", "pgbench", "-n", "-c2", "-R200", "-T170") // the restore cuts it off
	})
	c.await(t, "the load runs", prints(c.via, "busy", "exec", "bank", "--", "psql", "-Atc",
		"SELECT 'busy' FROM pgbench_history OFFSET 100 LIMIT 1"))

	c.run(t, "deploy", "--name", "teller", "--before",
		"psql -c 'ALTER TABLE pgbench_branches DROP filler' -c CHECKPOINT")
	wantOutput(t, c.run(t, "job", "revert", "teller", "--data", "--yes"), "bank-data", "bank-wal")

	// Each transaction adds one amount to all four tables.
	c.wantRows(t, "bank", `SELECT count(DISTINCT total) FROM (
		SELECT sum(abalance) AS total FROM pgbench_accounts UNION ALL
		SELECT sum(tbalance) FROM pgbench_tellers UNION ALL
		SELECT sum(bbalance) FROM pgbench_branches UNION ALL SELECT sum(delta) FROM pgbench_history) AS totals`, "1")
	c.wantRows(t, "bank", "SELECT count(filler) FROM pgbench_branches", "0")
	c.wantRows(t, "bank", "SELECT count(*) > 100 FROM pgbench_history", "t")

	data := c.wantSnapshots(t, "bank-data", "before-restore-", 1)
	wal := c.wantSnapshots(t, "bank-wal", "before-restore-", 1)
	if data[0] != wal[0] {
		t.Errorf("the replaced data is in %s and %s", data[0], wal[0])
	}
}
