package postgres

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	writers = 4
	// writePause leaves the host's processors to the cluster.
	writePause = 5 * time.Millisecond
	// commitTimeout is how long a client waits for a commit before it reconnects.
	commitTimeout = 3 * time.Second
)

// Each transaction adds an entry to the ledger, and its amount to an account. The accounts span several hundred pages,
// so an image that mixes two moments is unlikely to balance.
const (
	schema = `CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL, filler char(200) NOT NULL);
CREATE TABLE ledger (id bigint PRIMARY KEY, account int NOT NULL, amount int NOT NULL);
CREATE INDEX ON ledger (account);
INSERT INTO accounts SELECT n, 0, '' FROM generate_series(0, 9999) n`

	transaction = `WITH entry AS (
  INSERT INTO ledger VALUES (%d, floor(random() * 10000), 1 + floor(random() * 1000)) RETURNING *)
UPDATE accounts SET balance = balance + amount FROM entry WHERE accounts.id = account RETURNING entry.id;
`

	unbalanced = `SELECT count(*) FROM accounts
FULL JOIN (SELECT account AS id, sum(amount) FROM ledger GROUP BY 1) sums USING (id)
WHERE balance IS DISTINCT FROM coalesce(sum, 0)`
)

// Commit is a transaction that the database has acknowledged.
type Commit struct {
	ID          int64
	Sent, Acked time.Time
}

// Load writes to a database from several connections, and reconnects after errors.
type Load struct {
	// Pause is the time between two transactions of a connection. It must not change while the writers run.
	Pause time.Duration

	db     *Database
	lastID atomic.Int64
	failed atomic.Int64

	mu      sync.Mutex
	commits []Commit // ordered by Acked
	lastErr error
}

// NewLoad creates the tables of a load.
func NewLoad(ctx context.Context, db *Database) (*Load, error) {
	_, err := db.Query(ctx, schema)
	return &Load{Pause: writePause, db: db}, err
}

// Start starts the writers, which run until stop is called.
func (l *Load) Start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for pause.For(ctx, pollInterval) == nil {
				err := l.session(ctx)
				l.mu.Lock()
				l.lastErr = err
				l.mu.Unlock()
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// session writes through one connection until it fails. The outcome of its last transaction is unknown, and is not
// recorded.
func (l *Load) session(parent context.Context) error {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	cmd, err := l.db.command(ctx, "psql", psqlFlags()...)
	if err != nil {
		return err
	}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return err
	}
	timeout := time.AfterFunc(commitTimeout, cancel)
	defer timeout.Stop()
	for lines := bufio.NewScanner(out); pause.For(ctx, l.Pause) == nil; timeout.Reset(commitTimeout) {
		c := Commit{ID: l.lastID.Add(1), Sent: time.Now()}
		// psql prints the row only after the server has reported the commit.
		if _, err := fmt.Fprintf(in, transaction, c.ID); err != nil || !lines.Scan() ||
			lines.Text() != strconv.FormatInt(c.ID, 10) {
			break
		}
		l.mu.Lock()
		c.Acked = time.Now()
		l.commits = append(l.commits, c)
		l.mu.Unlock()
	}
	if parent.Err() == nil {
		l.failed.Add(1)
	}
	cancel()
	err = cmd.Wait()
	return fmt.Errorf("psql: %v: %s", err, stderr.String())
}

// Failed returns the number of transactions that have failed or timed out.
func (l *Load) Failed() int { return int(l.failed.Load()) }

// Commits returns the commits so far, oldest first.
func (l *Load) Commits() []Commit {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.commits)
}

// Forget drops commits that were lost for a valid reason.
func (l *Load) Forget(lost []Commit) {
	ids := map[int64]bool{}
	for _, c := range lost {
		ids[c.ID] = true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commits = slices.DeleteFunc(l.commits, func(c Commit) bool { return ids[c.ID] })
}

// WaitCommits waits until count transactions that were sent after a time have been acknowledged. It returns the first.
func (l *Load) WaitCommits(ctx context.Context, after time.Time, count int) (first Commit, err error) {
	_, err = waitfor.Poll(ctx, patience, pollInterval, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		found := 0
		for i := len(l.commits) - 1; i >= 0 && l.commits[i].Acked.After(after); i-- {
			if l.commits[i].Sent.After(after) {
				first = l.commits[i]
				found++
			}
		}
		if found < count {
			return fmt.Errorf("%d of %d commits are acknowledged; the last error was: %v", found, count, l.lastErr)
		}
		return nil
	})
	return first, err
}

// LongestGap returns the longest time between two acknowledgments, of which the second came after a time.
func (l *Load) LongestGap(after time.Time) (longest time.Duration) {
	commits := l.Commits()
	for i := 1; i < len(commits); i++ {
		if commits[i].Acked.After(after) {
			longest = max(longest, commits[i].Acked.Sub(commits[i-1].Acked))
		}
	}
	return longest
}

// Verify checks that a load's tables are consistent: page checksums, indexes, and the balance of every account. It
// returns the commits that the database lacks, in their given order.
func (d *Database) Verify(ctx context.Context, commits []Commit) (missing []Commit, err error) {
	if _, err := d.Run(ctx, "pg_amcheck", "--install-missing", "--heapallindexed", "--schema", "public"); err != nil {
		return nil, err
	}
	if count, err := d.Query(ctx, unbalanced); err != nil {
		return nil, err
	} else if count != "0" {
		return nil, fmt.Errorf("the balances of %s accounts disagree with the ledger", count)
	}
	ids, err := d.Query(ctx, "SELECT id FROM ledger")
	if err != nil {
		return nil, err
	}
	present := map[string]bool{}
	for id := range strings.FieldsSeq(ids) {
		present[id] = true
	}
	for _, c := range commits {
		if !present[strconv.FormatInt(c.ID, 10)] {
			missing = append(missing, c)
		}
	}
	return missing, nil
}
