package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
	"github.com/drover-io/drover/trust/acme"
)

const (
	// certificateCheckInterval is how often the leader checks for due certificates while nothing changes.
	certificateCheckInterval = 15 * time.Second
	// Nodes must learn of a host before the CA sends them its challenge.
	propagationDelay, propagationPerNode = 2 * time.Second, 2 * time.Millisecond
	orderTimeout                         = 2 * time.Minute
	maxConcurrentOrders                  = 8
	// accountName is the name to which the encrypted ACME account key is bound. It is not a valid host name, and it
	// must not change, or stored keys could not be decrypted.
	accountName = "acme account"
)

// manageCertificates orders the certificates that routes need until ctx is canceled. All progress is in the state, so a
// new leader continues where the old one stopped.
func (t *term) manageCertificates(ctx context.Context) error {
	for {
		if err := pause.For(ctx, manageInterval); err != nil {
			return err
		}
		keyringWatch := t.s.store.Watch(state.KeyKeyring())
		table, changed := t.s.net.Current()
		if err := t.orderDue(ctx, table); err != nil && ctx.Err() == nil {
			t.log.Warn("cannot order certificates", "error", err)
		}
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
	cfg := t.s.agent.Config().Ingress.ACME
	date := t.s.cfg.Clock().UnixNano()
	wanted, skipped := sched.CertificateWishes(t.s.store.Snapshot(), table, cfg != config.ACME{}, date)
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
	ca := acme.Authority{Directory: cmp.Or(cfg.Directory, acme.LetsEncrypt), Email: cfg.Email, CAFile: cfg.CAFile}
	due := sched.DueCertificates(t.s.store.Snapshot(), ca.Directory, date)
	if len(due) == 0 {
		return nil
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
	session := ca.Open(account)
	defer session.Close()
	var all errgroup.Group
	for _, host := range due {
		all.Go(func() error { return t.order(ctx, session, host) })
	}
	return all.Wait()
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

// order orders one certificate and commits the result.
func (t *term) order(ctx context.Context, session *acme.Session, host string) error {
	result := state.NoteOrder{Term: t.number, Host: host}
	limited, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	switch got, err := session.Order(limited, host); {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		result.Problem = err.Error()
		t.log.Warn("certificate order failed", "host", host, "error", err)
	default:
		key, err := t.encryptKey(ctx, host, got.Key)
		if err != nil {
			return err
		}
		result.Issued = &state.IssuedCertificate{
			Chain: got.Chain, Key: key, Serial: got.Leaf.SerialNumber.Text(16), Issuer: got.Leaf.Issuer.CommonName,
			Directory: session.Directory, NotBefore: got.Leaf.NotBefore.UnixNano(),
			NotAfter: got.Leaf.NotAfter.UnixNano(),
		}
		t.log.Info("certificate issued", "host", host, "until", got.Leaf.NotAfter.Format(time.DateOnly))
	}
	result.Date, result.Time = t.s.cfg.Clock().UnixNano(), t.clock.Now()
	_, _, err := t.s.commit(ctx, result)
	return err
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
