package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

const (
	// poolMB limits the storage pool of each node.
	poolMB = 1024

	createOrders = "CREATE TABLE orders AS SELECT n AS id, n % 90 + 10 AS price FROM generate_series(1, 1000) n"
	sumOrders    = "SELECT count(*) AS orders, sum(price) AS total FROM orders"
)

// database is PostgreSQL on a replicated volume.
type database struct {
	*postgres.Database
	orders string // the result of sumOrders before the failure
}

// newDatabase returns a database that has not been started, or why the nodes cannot run one.
func (d *demo) newDatabase(ctx context.Context) (*postgres.Database, error) {
	if !d.namespaced {
		return nil, errors.New("the nodes have no namespaces")
	}
	db, err := postgres.New(d.bed, "orders")
	if err != nil {
		return nil, err
	}
	nodes, _, err := d.bed.Nodes[0].API.Nodes(ctx, api.QueryOptions{})
	if err != nil {
		return nil, err
	}
	n, _, err := d.bed.Nodes[0].API.Node(ctx, nodes[0].ID, api.QueryOptions{})
	if err != nil {
		return nil, err
	}
	if reason := n.Attributes[state.AttrNoStoragePool]; reason != "" {
		return nil, errors.New("the nodes have no storage pool: " + reason)
	}
	return db, nil
}

// startDatabase runs PostgreSQL on a node, and writes to it.
func (d *demo) startDatabase(ctx context.Context, n *testbed.Node) error {
	db, err := d.newDatabase(ctx)
	if err != nil {
		d.printStep("Skipping the failover of a database: %v.", err)
		return nil
	}
	d.printStep("Running PostgreSQL on %s, on a volume with a replica on another node.", n.Name)
	file := filepath.Join(d.dir, "orders.nomad.hcl")
	if err := os.WriteFile(file, db.JobFile(), 0o644); err != nil {
		return err
	}
	if err := d.runCommand(ctx, n, "volume", "create", db.Name, "--node", n.Name, "--capacity", "256MiB",
		"--replicas", "1", "--replication-interval", "1s", "--failover-after", "0s"); err != nil {
		return err
	}
	if err := d.runCommand(ctx, n, "job", "run", file); err != nil {
		return err
	}
	if err := db.WaitResponding(ctx); err != nil {
		return err
	}
	d.db = &database{Database: db}
	if _, err := d.db.psql(ctx, createOrders); err != nil {
		return err
	}
	if d.db.orders, err = d.db.psql(ctx, sumOrders); err != nil {
		return err
	}
	if _, err := db.WaitReplicated(ctx); err != nil {
		return err
	}
	d.printStep("The replica has the orders. Replication is asynchronous, so a failover loses the latest writes:")
	return d.runCommand(ctx, n, "volume", "status", db.Name)
}

// psql runs a statement, and prints it with its output.
func (db *database) psql(ctx context.Context, sql string) (string, error) {
	fmt.Printf("         $ psql -c '%s'\n", sql)
	out, err := db.Run(ctx, "psql", "--no-psqlrc", "--command", sql)
	quote(out)
	return out, err
}

// showFailover waits until the database of the node that died at a time runs elsewhere with its data.
func (d *demo) showFailover(ctx context.Context, died time.Time) error {
	if d.db == nil {
		return nil
	}
	d.printStep("PostgreSQL is a singleton. It fails over once its lease has expired, so that it never runs twice.")
	if err := d.db.WaitResponding(ctx); err != nil {
		return err
	}
	took := time.Since(died)
	v, err := d.db.WaitVolume(ctx, func(v *api.VolumeView) error {
		if v.NodeName == d.failedNode.Name {
			return fmt.Errorf("it is still on %s", v.NodeName)
		}
		return nil
	})
	if err != nil {
		return err
	}
	d.printStep("%.1f s after the power failure, PostgreSQL runs on %s, with its data:", took.Seconds(), v.NodeName)
	orders, err := d.db.psql(ctx, sumOrders)
	if err == nil && orders != d.db.orders {
		err = errors.New("the orders differ from those before the failure")
	}
	return err
}
