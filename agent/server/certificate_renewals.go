package server

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/ingress/certplan"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// followRenewalInfo requests the CA's renewal windows until ctx is canceled. It is separate from manageCertificates, so
// that slow responses delay no orders.
func (t *term) followRenewalInfo(ctx context.Context) error {
	for {
		session := t.s.authority(t.s.agent.Config().Ingress.ACME).Open(nil)
		err := t.renewals.Refresh(ctx, t.s.store.Snapshot(), session.Directory, t.date(), session.RenewalInfo)
		session.Close()
		if err != nil && ctx.Err() == nil {
			// No condition: the certificates are renewed anyway.
			t.log.Warn("cannot ask the CA when to renew certificates", "error", err)
		}

		if err := pause.For(ctx, certificateCheckInterval); err != nil {
			return err
		}
	}
}

// dueCertificates is like certplan.Due, but follows the CA's renewal windows. It marks the certificates whose
// window has come, so that a new leader also renews them.
func (t *term) dueCertificates(ctx context.Context, directory string, date int64) ([]string, error) {
	snap, postponed := t.s.store.Snapshot(), map[string]bool{}
	for c := range snap.Certificates() {
		at, explanation := t.renewals.Next(c, time.Unix(0, date))
		switch {
		case at == 0 || snap.Usable(c) == nil || c.Issued.Directory != directory:
		case at > date:
			postponed[c.Host] = true
		default:
			t.log.Info("renewing a certificate as the CA suggests", "host", c.Host, "explanation", explanation)
			if _, _, err := t.s.commit(ctx, state.RenewCertificate{Host: c.Host, Time: t.clock.Now()}); err != nil {
				return nil, err
			}
		}
	}

	due := certplan.Due(t.s.store.Snapshot(), directory, date)
	return slices.DeleteFunc(due, func(host string) bool { return postponed[host] }), nil
}

// SuggestedRenewal returns the date at which the leader renews a certificate on its CA's suggestion. It returns 0 if
// there is no such date, and on other servers.
func (s *Server) SuggestedRenewal(c *state.Certificate) (date int64) {
	if t := s.term.Load(); t != nil {
		date, _ = t.renewals.Next(c, t.date())
	}
	return date
}
