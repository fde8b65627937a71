package acme

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
	// roundInterval is the minimum time between two rounds of orders.
	roundInterval = time.Second
	// certificateCheckInterval is how often the leader checks for due certificates while nothing changes.
	certificateCheckInterval = 15 * time.Second
	// Nodes must learn of a host before the CA sends them its challenge.
	propagationDelay, propagationPerNode = 2 * time.Second, 2 * time.Millisecond
	maxConcurrentOrders                  = 8
	defaultMaxOrders                     = 300 // in three hours, as at Let's Encrypt
	// The removal of a challenge's DNS record is retried every cleanupInterval, for at most cleanupPeriod.
	cleanupInterval, cleanupPeriod = 5 * time.Minute, 7 * 24 * time.Hour
	// accountName is the name to which the encrypted ACME account key is bound. It is not a valid host name, and it
	// must not change, or stored keys could not be decrypted.
	accountName = "acme account"
)

// Controller orders and renews the cluster's certificates during one term. Set all its fields before calling its
// methods.
type Controller struct {
	Store      *state.Store
	Term       uint64
	Now        func() int64     // cluster time
	Date       func() time.Time // the accepted date
	ServerName string           // of the leader, for errors
	Schedule   *RenewalSchedule
	// Settings returns the current configuration, which can be reloaded.
	Settings func() config.Ingress
	// Table returns the network table, and a channel that is closed when it changes.
	Table  func() (*state.NetTable, <-chan struct{})
	Commit func(context.Context, state.Command) error
	// Seal encrypts a private key, and binds it to a name.
	Seal func(ctx context.Context, name string, private []byte) (state.SealedKey, error)
	// Decrypt returns the contents of a variable.
	Decrypt func(*state.Snapshot, *state.Variable) (*api.Variable, error)
	// Observe receives the result of every attempt at recurring work.
	Observe func(ctx context.Context, work string, err error)
	// WarnOnce logs a warning at most once per key and term.
	WarnOnce func(key, message string, args ...any)
	Log      hclog.Logger
}

// Run orders the certificates that routes need until ctx is canceled. All progress is in the state, so a
// new leader continues where the old one stopped.
func (c *Controller) Run(ctx context.Context) error {
	var nextCleanup time.Time
	for {
		if err := pause.For(ctx, roundInterval); err != nil {
			return err
		}
		if c.Store.Snapshot().Passive() {
			continue
		}
		if time.Now().After(nextCleanup) {
			c.removeLeftovers(ctx)
			nextCleanup = time.Now().Add(cleanupInterval)
		}
		keyringWatch := c.Store.Watch(state.KeyKeyring())
		table, changed := c.Table()
		c.Observe(ctx, "order certificates", c.orderDue(ctx, table))
		select {
		case <-ctx.Done():
		case <-changed:
		case <-keyringWatch.C():
		case <-time.After(certificateCheckInterval):
		}
		keyringWatch.Stop()
	}
}

// orderDue records which hosts need certificates and orders a batch of those that are due.
func (c *Controller) orderDue(ctx context.Context, table *state.NetTable) error {
	cfg := c.Settings()
	options := PlanOptions(cfg)
	date := c.Date().UnixNano()
	wanted, skipped := options.Wishes(c.Store.Snapshot(), table, date)
	if skipped > 0 {
		c.WarnOnce("certificates", "the certificate limit is reached; some hosts get no certificate", "hosts", skipped,
			"limit", state.MaxCertificates)
	}
	if len(wanted.Wishes) > 0 || len(wanted.Forget) > 0 {
		wanted.Term, wanted.Time = c.Term, c.Now()
		if err := c.Commit(ctx, wanted); err != nil {
			return err
		}
	}
	ca := c.authority(cfg.ACME)
	due, err := c.dueCertificates(ctx, ca.Directory, date)
	if err != nil || len(due) == 0 {
		return err
	}
	account, err := c.account(ctx)
	if err != nil {
		return err
	}
	due = due[:min(len(due), maxConcurrentOrders)]
	if err := c.announceAPIOrders(ctx, due); err != nil {
		return err
	}
	if err := pause.For(ctx, propagationDelay+time.Duration(len(table.Nodes))*propagationPerNode); err != nil {
		return err
	}
	if due, err = c.startOrders(ctx, due, ca.Directory, cmp.Or(cfg.ACME.MaxOrders, defaultMaxOrders)); err != nil {
		return err
	}
	session := ca.Open(account)
	defer session.Close()
	var all errgroup.Group
	for _, host := range due {
		var provider *DNS
		if options.UsesDNS(host) {
			provider = c.dnsProvider(cfg)
		}
		all.Go(func() error { return c.order(ctx, session, host, provider) })
	}
	return all.Wait()
}

// startOrders records orders for as many of the hosts as the limit allows, and returns those hosts.
func (c *Controller) startOrders(ctx context.Context, hosts []string, directory string, limit int) ([]string, error) {
	start := state.StartOrders{
		Term: c.Term, Budget: c.Store.Snapshot().OrderBudget(), Date: c.Date().UnixNano(), Time: c.Now(),
	}
	for _, host := range hosts {
		if budget, ok := start.Budget.Take(directory, limit, start.Date); ok {
			start.Budget, start.Hosts = budget, append(start.Hosts, host)
		}
	}
	err := c.Commit(ctx, start)
	return start.Hosts, err
}

// announceAPIOrders marks the API certificates among those about to be ordered. Servers serve challenges on port 80
// while a certificate is marked.
func (c *Controller) announceAPIOrders(ctx context.Context, hosts []string) error {
	for _, host := range hosts {
		if row := c.Store.Snapshot().Certificate(host); row != nil && row.API && !row.Renew {
			if err := c.Commit(ctx, state.RenewCertificate{Host: host, Time: c.Now()}); err != nil {
				return err
			}
		}
	}
	return nil
}

// order orders one certificate and commits the result. provider is nil for an HTTP-01 challenge.
func (c *Controller) order(ctx context.Context, session *Session, host string, provider *DNS) error {
	row := c.Store.Snapshot().Certificate(host)
	if row == nil {
		return nil
	}
	result := state.NoteOrder{Term: c.Term, Host: host}
	request := Request{Names: row.Names(), DNS: provider,
		Track: func(ctx context.Context, records []Record) error { return c.trackRecords(ctx, host, records) }}
	if row.Issued != nil && row.Issued.Directory == session.Directory {
		request.Replaces = row.Issued.Chain
	}
	got, err := session.Obtain(ctx, request)
	if provider != nil {
		c.removeRecords(ctx, host, provider)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		result.Problem = err.Error()
		if failure, ok := errors.AsType[*Error](err); ok {
			result.Unvalidated, result.Account = !failure.Validated, failure.Account
			if failure.HTTP01 {
				result.Cause = cause.HTTPChallenge
			}
			if failure.RetryAfter > 0 {
				result.RetryAfter = c.Date().Add(failure.RetryAfter).UnixNano()
			}
		}
		c.Log.Warn("certificate order failed", "host", host, "error", err)
	default:
		key, err := c.Seal(ctx, host, got.Key)
		if err != nil {
			return err
		}
		result.Issued = &state.IssuedCertificate{
			Chain: got.Chain, Key: key, Serial: got.Leaf.SerialNumber.Text(16), Issuer: got.Leaf.Issuer.CommonName,
			Directory: session.Directory, NotBefore: got.Leaf.NotBefore.UnixNano(),
			NotAfter: got.Leaf.NotAfter.UnixNano(), Base: row.Base,
		}
		c.Log.Info("certificate issued", "host", host, "until", got.Leaf.NotAfter.Format(time.DateOnly))
	}
	result.Date, result.Time = c.Date().UnixNano(), c.Now()
	return c.Commit(ctx, result)
}

// trackRecords adds the DNS records of an order to those that must be removed.
func (c *Controller) trackRecords(ctx context.Context, host string, records []Record) error {
	cmd := state.SetChallengeRecords{Term: c.Term, Host: host, Time: c.Now()}
	if row := c.Store.Snapshot().Certificate(host); row != nil {
		cmd.Records = slices.Clone(row.Orders.Leftovers())
	}
	for _, r := range records {
		if !slices.Contains(cmd.Records, state.ChallengeRecord(r)) {
			cmd.Records = append(cmd.Records, state.ChallengeRecord(r))
		}
	}
	return c.Commit(ctx, cmd)
}

// removeLeftovers removes the DNS records that failed removals and previous leaders have left.
func (c *Controller) removeLeftovers(ctx context.Context) {
	cfg := c.Settings()
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // orders are waiting
	defer cancel()
	var all errgroup.Group
	all.SetLimit(maxConcurrentOrders)
	for row := range c.Store.Snapshot().Certificates() {
		if len(row.Orders.Leftovers()) > 0 {
			all.Go(func() error {
				c.removeRecords(ctx, row.Host, c.dnsProvider(cfg))
				return nil
			})
		}
	}
	_ = all.Wait() // failures are logged
}

// removeRecords removes a certificate's DNS records. Those that cannot be removed stay in the state.
func (c *Controller) removeRecords(ctx context.Context, host string, provider *DNS) {
	row := c.Store.Snapshot().Certificate(host)
	if row == nil || len(row.Orders.Leftovers()) == 0 || ctx.Err() != nil {
		return
	}
	now := c.Date().UnixNano()
	giveUp := !row.Orders.InProgress(now) && now > row.Tried+int64(cleanupPeriod)
	cmd := state.SetChallengeRecords{Term: c.Term, Host: host}
	for _, r := range row.Orders.Leftovers() {
		if err := provider.Remove(ctx, Record(r)); err != nil {
			// No condition: the overview warns about leftover records.
			c.Log.Warn("cannot remove the TXT record of a challenge", "name", r.Name, "retry", !giveUp, "error", err)
			if !giveUp {
				cmd.Records = append(cmd.Records, r)
			}
		}
	}
	if len(cmd.Records) == len(row.Orders.Leftovers()) {
		return
	}
	cmd.Time = c.Now()
	if err := c.Commit(ctx, cmd); err != nil && ctx.Err() == nil {
		c.Log.Warn("cannot record the removal of TXT records", "host", host, "error", err)
	}
}

// account returns the cluster's ACME account key, creating it on first use.
func (c *Controller) account(ctx context.Context) ([]byte, error) {
	snap := c.Store.Snapshot()
	if a := snap.ACMEAccount(); a != nil {
		return trust.Open(snap.DataKey(a.Key.DataKey).Key, accountName, a.Key.Sealed)
	}
	key, thumbprint, err := NewAccount()
	if err != nil {
		return nil, err
	}
	encrypted, err := c.Seal(ctx, accountName, key)
	if err != nil {
		return nil, err
	}
	err = c.Commit(ctx, state.PutACMEAccount{
		Term: c.Term, Account: state.ACMEAccount{Key: encrypted, Thumbprint: thumbprint}, Time: c.Now(),
	})
	return key, err
}
