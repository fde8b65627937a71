package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/ingress/acme"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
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

// manageCertificates orders the certificates that routes need until ctx is canceled. All progress is in the state, so a
// new leader continues where the old one stopped.
func (t *term) manageCertificates(ctx context.Context) error {
	var nextCleanup time.Time
	for {
		if err := pause.For(ctx, manageInterval); err != nil {
			return err
		}
		if t.s.store.Snapshot().Passive() {
			continue
		}
		if time.Now().After(nextCleanup) {
			t.removeLeftovers(ctx)
			nextCleanup = time.Now().Add(cleanupInterval)
		}
		keyringWatch := t.s.store.Watch(state.KeyKeyring())
		table, changed := t.s.net.Current()
		t.observe(ctx, "order certificates", t.orderDue(ctx, table))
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
func (t *term) orderDue(ctx context.Context, table *state.NetTable) error {
	cfg := t.s.agent.Config().Ingress
	options := certificateOptions(cfg)
	date := t.date().UnixNano()
	wanted, skipped := options.Wishes(t.s.store.Snapshot(), table, date)
	if skipped > 0 {
		t.warnOnce("certificates", "the certificate limit is reached; some hosts get no certificate", "hosts", skipped,
			"limit", state.MaxCertificates)
	}
	if len(wanted.Wishes) > 0 || len(wanted.Forget) > 0 {
		wanted.Term, wanted.Time = t.number, t.clock.Now()
		if _, _, err := t.s.commit(ctx, wanted); err != nil {
			return err
		}
	}
	ca := t.s.authority(cfg.ACME)
	due, err := t.dueCertificates(ctx, ca.Directory, date)
	if err != nil || len(due) == 0 {
		return err
	}
	account, err := t.account(ctx)
	if err != nil {
		return err
	}
	due = due[:min(len(due), maxConcurrentOrders)]
	if err := t.announceAPIOrders(ctx, due); err != nil {
		return err
	}
	if err := pause.For(ctx, propagationDelay+time.Duration(len(table.Nodes))*propagationPerNode); err != nil {
		return err
	}
	if due, err = t.startOrders(ctx, due, ca.Directory, cmp.Or(cfg.ACME.MaxOrders, defaultMaxOrders)); err != nil {
		return err
	}
	session := ca.Open(account)
	defer session.Close()
	var all errgroup.Group
	for _, host := range due {
		var provider *acme.DNS
		if options.UsesDNS(host) {
			provider = t.s.dnsProvider(cfg)
		}
		all.Go(func() error { return t.order(ctx, session, host, provider) })
	}
	return all.Wait()
}

// startOrders records orders for as many of the hosts as the limit allows, and returns those hosts.
func (t *term) startOrders(ctx context.Context, hosts []string, directory string, limit int) ([]string, error) {
	start := state.StartOrders{
		Term: t.number, Budget: t.s.store.Snapshot().OrderBudget(), Date: t.date().UnixNano(), Time: t.clock.Now(),
	}
	for _, host := range hosts {
		if budget, ok := start.Budget.Take(directory, limit, start.Date); ok {
			start.Budget, start.Hosts = budget, append(start.Hosts, host)
		}
	}
	_, _, err := t.s.commit(ctx, start)
	return start.Hosts, err
}

// announceAPIOrders marks the API certificates among those about to be ordered. Servers serve challenges on port 80
// while a certificate is marked.
func (t *term) announceAPIOrders(ctx context.Context, hosts []string) error {
	for _, host := range hosts {
		if c := t.s.store.Snapshot().Certificate(host); c != nil && c.API && !c.Renew {
			if _, _, err := t.s.commit(ctx, state.RenewCertificate{Host: host, Time: t.clock.Now()}); err != nil {
				return err
			}
		}
	}
	return nil
}

// order orders one certificate and commits the result. provider is nil for an HTTP-01 challenge.
func (t *term) order(ctx context.Context, session *acme.Session, host string, provider *acme.DNS) error {
	row := t.s.store.Snapshot().Certificate(host)
	if row == nil {
		return nil
	}
	result := state.NoteOrder{Term: t.number, Host: host}
	request := acme.Request{Names: row.Names(), DNS: provider,
		Track: func(ctx context.Context, records []acme.Record) error { return t.trackRecords(ctx, host, records) }}
	if row.Issued != nil && row.Issued.Directory == session.Directory {
		request.Replaces = row.Issued.Chain
	}
	got, err := session.Obtain(ctx, request)
	if provider != nil {
		t.removeRecords(ctx, host, provider)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		result.Problem = err.Error()
		if failure, ok := errors.AsType[*acme.Error](err); ok {
			result.Unvalidated, result.Account = !failure.Validated, failure.Account
			if failure.HTTP01 {
				result.Cause = cause.HTTPChallenge
			}
			if failure.RetryAfter > 0 {
				result.RetryAfter = t.date().Add(failure.RetryAfter).UnixNano()
			}
		}
		t.log.Warn("certificate order failed", "host", host, "error", err)
	default:
		key, err := t.encryptKey(ctx, host, got.Key)
		if err != nil {
			return err
		}
		result.Issued = &state.IssuedCertificate{
			Chain: got.Chain, Key: key, Serial: got.Leaf.SerialNumber.Text(16), Issuer: got.Leaf.Issuer.CommonName,
			Directory: session.Directory, NotBefore: got.Leaf.NotBefore.UnixNano(),
			NotAfter: got.Leaf.NotAfter.UnixNano(), Base: row.Base,
		}
		t.log.Info("certificate issued", "host", host, "until", got.Leaf.NotAfter.Format(time.DateOnly))
	}
	result.Date, result.Time = t.date().UnixNano(), t.clock.Now()
	_, _, err = t.s.commit(ctx, result)
	return err
}

// trackRecords adds the DNS records of an order to those that must be removed.
func (t *term) trackRecords(ctx context.Context, host string, records []acme.Record) error {
	cmd := state.SetChallengeRecords{Term: t.number, Host: host, Time: t.clock.Now()}
	if row := t.s.store.Snapshot().Certificate(host); row != nil {
		cmd.Records = slices.Clone(row.Orders.Leftovers())
	}
	for _, r := range records {
		if !slices.Contains(cmd.Records, state.ChallengeRecord(r)) {
			cmd.Records = append(cmd.Records, state.ChallengeRecord(r))
		}
	}
	_, _, err := t.s.commit(ctx, cmd)
	return err
}

// removeLeftovers removes the DNS records that failed removals and previous leaders have left.
func (t *term) removeLeftovers(ctx context.Context) {
	cfg := t.s.agent.Config().Ingress
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // orders are waiting
	defer cancel()
	var all errgroup.Group
	all.SetLimit(maxConcurrentOrders)
	for c := range t.s.store.Snapshot().Certificates() {
		if len(c.Orders.Leftovers()) > 0 {
			all.Go(func() error {
				t.removeRecords(ctx, c.Host, t.s.dnsProvider(cfg))
				return nil
			})
		}
	}
	_ = all.Wait() // failures are logged
}

// removeRecords removes a certificate's DNS records. Those that cannot be removed stay in the state.
func (t *term) removeRecords(ctx context.Context, host string, provider *acme.DNS) {
	row := t.s.store.Snapshot().Certificate(host)
	if row == nil || len(row.Orders.Leftovers()) == 0 || ctx.Err() != nil {
		return
	}
	now := t.date().UnixNano()
	giveUp := !row.Orders.InProgress(now) && now > row.Tried+int64(cleanupPeriod)
	cmd := state.SetChallengeRecords{Term: t.number, Host: host}
	for _, r := range row.Orders.Leftovers() {
		if err := provider.Remove(ctx, acme.Record(r)); err != nil {
			// No condition: the overview warns about leftover records.
			t.log.Warn("cannot remove the TXT record of a challenge", "name", r.Name, "retry", !giveUp, "error", err)
			if !giveUp {
				cmd.Records = append(cmd.Records, r)
			}
		}
	}
	if len(cmd.Records) == len(row.Orders.Leftovers()) {
		return
	}
	cmd.Time = t.clock.Now()
	if _, _, err := t.s.commit(ctx, cmd); err != nil && ctx.Err() == nil {
		t.log.Warn("cannot record the removal of TXT records", "host", host, "error", err)
	}
}

// account returns the cluster's ACME account key, creating it on first use.
func (t *term) account(ctx context.Context) ([]byte, error) {
	snap := t.s.store.Snapshot()
	if a := snap.ACMEAccount(); a != nil {
		return trust.Open(snap.DataKey(a.Key.DataKey).Key, accountName, a.Key.Sealed)
	}
	key, thumbprint, err := acme.NewAccount()
	if err != nil {
		return nil, err
	}
	encrypted, err := t.encryptKey(ctx, accountName, key)
	if err != nil {
		return nil, err
	}
	_, _, err = t.s.commit(ctx, state.PutACMEAccount{
		Term: t.number, Account: state.ACMEAccount{Key: encrypted, Thumbprint: thumbprint}, Time: t.clock.Now(),
	})
	return key, err
}

// encryptKey encrypts a private key with the newest data key. It creates a data key if the cluster has none.
func (t *term) encryptKey(ctx context.Context, name string, private []byte) (state.SealedKey, error) {
	for {
		if key := t.s.store.Snapshot().NewestDataKey(); key != nil {
			encrypted, err := trust.Seal(key.Key, name, private)
			return state.SealedKey{Sealed: encrypted, DataKey: key.ID}, err
		}
		first := state.TurnDataKey{ID: rand.Text(), Key: make([]byte, trust.DataKeySize), Time: t.clock.Now()}
		_, _ = rand.Read(first.Key) // documented never to fail
		if _, _, err := t.s.commit(ctx, first); err != nil {
			return state.SealedKey{}, err
		}
	}
}
