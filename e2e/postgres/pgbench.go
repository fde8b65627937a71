package postgres

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
)

// benchSums returns the number of pgbench's transactions, and four sums that each of them changes by the same amount.
const benchSums = `SELECT count(*), coalesce(sum(delta), 0), (SELECT sum(abalance) FROM pgbench_accounts),
(SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(bbalance) FROM pgbench_branches) FROM pgbench_history`

// InitBench creates the tables of pgbench.
func (d *Database) InitBench(ctx context.Context) error {
	_, err := d.Run(ctx, "pgbench", "--initialize", "--quiet")
	return err
}

// StartBench runs pgbench at a rate of transactions per second until stop is called. It also requests frequent
// checkpoints, without which the data files would rarely change.
func (d *Database) StartBench(ctx context.Context, rate int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	repeat := func(every time.Duration, program string, args ...string) {
		for pause.For(ctx, every) == nil {
			ctx, cancel := context.WithTimeout(ctx, 6*time.Second) // the node may have died
			_, _ = d.Run(ctx, program, args...)                    // VerifyBench shows the progress
			cancel()
		}
	}

	wg.Go(func() {
		repeat(5*pollInterval, "pgbench", "--no-vacuum", "--client=2", "--time=5", fmt.Sprint("--rate=", rate))
	})
	wg.Go(func() { repeat(time.Second, "psql", "--no-psqlrc", "--command=CHECKPOINT") })
	return func() {
		cancel()
		wg.Wait()
	}
}

// BenchCount returns the number of pgbench's transactions that the database has.
func (d *Database) BenchCount(ctx context.Context) (int, error) {
	out, err := d.Query(ctx, "SELECT count(*) FROM pgbench_history")
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(out)
}

// VerifyBench checks all tables and indexes, and the sums of pgbench. It returns the number of its transactions.
func (d *Database) VerifyBench(ctx context.Context) (int, error) {
	if _, err := d.Run(ctx, "pg_amcheck", "--install-missing", "--heapallindexed"); err != nil {
		return 0, err
	}

	out, err := d.Query(ctx, benchSums)
	if err != nil {
		return 0, err
	}
	values := strings.Split(out, "|")
	for _, sum := range values[1:] {
		if sum != values[1] {
			return 0, fmt.Errorf("the sums of the history, accounts, tellers and branches are %v", values[1:])
		}
	}
	return strconv.Atoi(values[0])
}
