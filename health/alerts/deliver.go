package alerts

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"
)

// maxRefusals is the number of error responses after which a message no longer holds up the later ones.
const maxRefusals = 3

// delivery is a message that the webhook has yet to accept.
type delivery struct {
	alert    *tracked
	resolved bool
	due      int64
}

// pending returns the undelivered messages in order.
func (t *tracker) pending() (all []delivery) {
	for _, a := range t.alerts {
		if !a.Sent {
			all = append(all, delivery{alert: a, due: a.FiredAt})
		}
		if a.ResolvedAt != 0 {
			all = append(all, delivery{alert: a, resolved: true, due: a.ResolvedAt})
		}
	}
	slices.SortFunc(all, func(a, b delivery) int { return cmp.Compare(a.due, b.due) })
	return all
}

// finish records that a message needs no further attempt.
func (t *tracker) finish(d delivery) {
	d.alert.Sent, d.alert.refusals = true, 0
	if d.resolved {
		t.remove(d.alert)
	}
}

// deliver sends pending messages in order, until the next check is due. It returns an error if one has to be retried.
//
// An error response may concern the message or the webhook. A message is therefore skipped at first, and given up only
// once the webhook has accepted a later one.
func (n *Notifier) deliver(ctx context.Context, url string) (err error) {
	start := time.Now()
	var skipped []delivery
	for _, d := range n.pending() {
		if d.alert.stored && !n.cfg.Leads() {
			return nil
		}

		res := n.post(ctx, url, newMessage(&d.alert.Alert, n.cfg.Home, d.resolved))
		if res.err != nil {
			if !d.maySkip(res.status) || time.Since(start) > sendTimeout {
				return res.err
			}
			skipped, err = append(skipped, d), res.err
			continue
		}

		n.finish(d)
		if err = n.retrySkipped(ctx, url, skipped, d); err != nil || time.Since(start) >= checkInterval {
			return err
		}
		skipped = nil
	}
	return err
}

// maySkip records a failed attempt, and reports whether the message itself may be the reason.
func (d delivery) maySkip(status int) bool {
	switch {
	case unavailable(status):
		return false
	case status == http.StatusBadRequest, status == http.StatusRequestEntityTooLarge,
		status == http.StatusUnprocessableEntity:
		return true
	}
	d.alert.refusals++
	return d.alert.refusals > maxRefusals
}

// unavailable reports whether a status, or 0 for no response, says that the webhook accepts no message at present.
func unavailable(status int) bool {
	return slices.Contains([]int{0, http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusBadGateway,
		http.StatusServiceUnavailable, http.StatusGatewayTimeout}, status)
}

// retrySkipped makes a last attempt, without their details, at the messages that were refused before an accepted one.
func (n *Notifier) retrySkipped(ctx context.Context, url string, skipped []delivery, accepted delivery) (err error) {
	for _, d := range skipped {
		if d.alert.Key == accepted.alert.Key {
			n.finish(d) // it would undo the later message
			continue
		}
		if err != nil {
			continue
		}

		brief := d.alert.Alert
		brief.Description = "The webhook rejected the details; see drover alert list."
		brief.Suggestions, brief.Consequences, brief.MoreConsequences = nil, nil, 0
		res := n.post(ctx, url, newMessage(&brief, n.cfg.Home, d.resolved))
		if unavailable(res.status) {
			err = res.err
			continue
		}

		if res.err != nil {
			d.alert.Rejected = true
			n.cfg.Log.Error("dropped a message that the webhook rejects", "alert", d.alert.Key, "error", res.err)
		}
		n.finish(d)
	}
	return err
}
