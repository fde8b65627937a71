package acme

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/ingress/certplan"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// FollowRenewalInfo requests the CA's renewal windows until ctx is canceled. It is separate from Run, so
// that slow responses delay no orders.
func (c *Controller) FollowRenewalInfo(ctx context.Context) error {
	for {
		session := c.authority(c.Settings().ACME).Open(nil)
		err := c.Schedule.Refresh(ctx, c.Store.Snapshot(), session.Directory, c.Date(), session.RenewalInfo)
		session.Close()
		if err != nil && ctx.Err() == nil {
			// No condition: the certificates are renewed anyway.
			c.Log.Warn("cannot ask the CA when to renew certificates", "error", err)
		}

		if err := pause.For(ctx, certificateCheckInterval); err != nil {
			return err
		}
	}
}

// dueCertificates is like certplan.Due, but follows the CA's renewal windows. It marks the certificates whose
// window has come, so that a new leader also renews them.
func (c *Controller) dueCertificates(ctx context.Context, directory string, date int64) ([]string, error) {
	snap, postponed := c.Store.Snapshot(), map[string]bool{}
	for row := range snap.Certificates() {
		at, explanation := c.Schedule.Next(row, time.Unix(0, date))
		switch {
		case at == 0 || snap.Usable(row) == nil || row.Issued.Directory != directory:
		case at > date:
			postponed[row.Host] = true
		default:
			c.Log.Info("renewing a certificate as the CA suggests", "host", row.Host, "explanation", explanation)
			if err := c.Commit(ctx, state.RenewCertificate{Host: row.Host, Time: c.Now()}); err != nil {
				return nil, err
			}
		}
	}

	due := certplan.Due(c.Store.Snapshot(), directory, date)
	return slices.DeleteFunc(due, func(host string) bool { return postponed[host] }), nil
}
