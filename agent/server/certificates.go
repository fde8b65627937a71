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
	// certificatesEvery is how often the leader looks whether an order is due while nothing changes.
	certificatesEvery = 15 * time.Second
	// Nodes must have heard of a host before the authority asks them.
	hearWithin, hearPerNode = 2 * time.Second, 2 * time.Millisecond
	orderWithin             = 2 * time.Minute
	ordersAtOnce            = 8
	// accountName is what the account's key is sealed for; no host is called so.
	accountName = "acme account"
)

// tendCertificates orders what the routes want until ctx ends. A new leader goes on from the rows.
func (t *term) tendCertificates(ctx context.Context) error {
	for {
		if err := pause.For(ctx, manageEvery); err != nil {
			return err
		}
		asked := t.s.store.Watch(state.KeyKeyring())
		table, changed := t.s.net.Current()
		if err := t.orderDue(ctx, table); err != nil && ctx.Err() == nil {
			t.log.Warn("cannot order certificates", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-asked.C():
		case <-time.After(certificatesEvery):
		}
		asked.Stop()
	}
}

// orderDue notes which hosts want certificates, and orders some of those that are due.
func (t *term) orderDue(ctx context.Context, table *state.NetTable) error {
	cfg := t.s.agent.Config().Ingress.ACME
	date := t.s.cfg.Clock().UnixNano()
	wishes, left := sched.CertificateWishes(t.s.store.Snapshot(), table, cfg != config.ACME{}, date)
	if left > 0 {
		t.remark("certificates", "some hosts get no certificate", "hosts", left, "limit", state.MaxCertificates)
	}
	if len(wishes.Wishes) > 0 || len(wishes.Forget) > 0 {
		wishes.Term, wishes.Time = t.number, t.clock.Now()
		if _, _, err := t.s.commit(ctx, wishes); err != nil {
			return err
		}
	}
	from := acme.Authority{Directory: cmp.Or(cfg.Directory, acme.LetsEncrypt), Email: cfg.Email, CAFile: cfg.CAFile}
	due := sched.DueCertificates(t.s.store.Snapshot(), from.Directory, date)
	if len(due) == 0 {
		return nil
	}
	account, err := t.account(ctx)
	if err != nil {
		return err
	}
	due = due[:min(len(due), ordersAtOnce)]
	if err := t.announceAPIOrders(ctx, due); err != nil {
		return err
	}
	if err := pause.For(ctx, hearWithin+time.Duration(len(table.Nodes))*hearPerNode); err != nil {
		return err
	}
	session := from.Open(account)
	defer session.Close()
	var all errgroup.Group
	for _, host := range due {
		all.Go(func() error { return t.order(ctx, session, host) })
	}
	return all.Wait()
}

// announceAPIOrders marks the API's certificates among those that are about to be ordered. Servers answer challenges on
// port 80 while one is marked.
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

// order orders one certificate, and stores how that has ended.
func (t *term) order(ctx context.Context, from *acme.Session, host string) error {
	note := state.NoteOrder{Term: t.number, Host: host}
	limited, cancel := context.WithTimeout(ctx, orderWithin)
	defer cancel()
	switch got, err := from.Order(limited, host); {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		note.Problem = err.Error()
		t.log.Warn("no certificate", "host", host, "error", err)
	default:
		key, err := t.seal(ctx, host, got.Key)
		if err != nil {
			return err
		}
		note.Issued = &state.IssuedCertificate{
			Chain: got.Chain, Key: key, Serial: got.Leaf.SerialNumber.Text(16), Issuer: got.Leaf.Issuer.CommonName,
			Directory: from.Directory, NotBefore: got.Leaf.NotBefore.UnixNano(), NotAfter: got.Leaf.NotAfter.UnixNano(),
		}
		t.log.Info("certificate issued", "host", host, "until", got.Leaf.NotAfter.Format(time.DateOnly))
	}
	note.Date, note.Time = t.s.cfg.Clock().UnixNano(), t.clock.Now()
	_, _, err := t.s.commit(ctx, note)
	return err
}

// account is the key of the cluster's account. The first order makes it.
func (t *term) account(ctx context.Context) ([]byte, error) {
	snap := t.s.store.Snapshot()
	if a := snap.ACMEAccount(); a != nil {
		return trust.Open(snap.DataKey(a.Key.DataKey).Key, accountName, a.Key.Sealed)
	}
	key, thumbprint, err := acme.NewAccount()
	if err != nil {
		return nil, err
	}
	sealed, err := t.seal(ctx, accountName, key)
	if err != nil {
		return nil, err
	}
	_, _, err = t.s.commit(ctx, state.PutACMEAccount{
		Term: t.number, Account: state.ACMEAccount{Key: sealed, Thumbprint: thumbprint}, Time: t.clock.Now(),
	})
	return key, err
}

// seal seals a private key under the newest data key, which it makes for a cluster without variables.
func (t *term) seal(ctx context.Context, name string, private []byte) (state.SealedKey, error) {
	for {
		if key := t.s.store.Snapshot().NewestDataKey(); key != nil {
			sealed, err := trust.Seal(key.Key, name, private)
			return state.SealedKey{Sealed: sealed, DataKey: key.ID}, err
		}
		first := state.TurnDataKey{ID: rand.Text(), Key: make([]byte, trust.DataKeySize), Time: t.clock.Now()}
		_, _ = rand.Read(first.Key) // never fails, says crypto/rand
		if _, _, err := t.s.commit(ctx, first); err != nil {
			return state.SealedKey{}, err
		}
	}
}
