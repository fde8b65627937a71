package state

import (
	"time"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/orders"
)

// NextOrder returns the wall-clock time at which to order the next certificate, normally after two thirds of the
// current one's lifetime. OrderHold may postpone the order further.
func (s *Snapshot) NextOrder(c *Certificate) int64 {
	switch issued := s.Usable(c); {
	case c.Renew:
	case c.Failures > 0:
		return c.Tried + int64(orders.Backoff(c.Failures))
	case issued != nil && (issued.Base || !c.Base): // wait at least a minute, even if a clock is wrong
		return max(issued.NotBefore+(issued.NotAfter-issued.NotBefore)/3*2, c.Tried+int64(time.Minute))
	}
	return 0
}

// The types that keep orders within a CA's rate limits.
type (
	// OrderHistory records the recent orders for one certificate.
	OrderHistory = orders.History
	// OrderBudget limits the rate of the account's orders.
	OrderBudget = orders.Budget
	// Hold postpones an order.
	Hold = orders.Hold
	// ChallengeRecord is a TXT record of a DNS-01 challenge.
	ChallengeRecord = orders.Record
)

// OrderBudget returns the budget of the cluster's ACME account.
func (s *Snapshot) OrderBudget() OrderBudget {
	if a := s.ACMEAccount(); a != nil {
		return a.Budget
	}
	return OrderBudget{}
}

// OrderHold returns the time before which the limits of a CA forbid an order for the certificate, with the reason.
func (s *Snapshot) OrderHold(c *Certificate, directory string) Hold {
	var lifetime time.Duration
	if c.Issued != nil {
		lifetime = time.Duration(c.Issued.NotAfter - c.Issued.NotBefore)
	}
	return c.Orders.Hold(directory, lifetime).Later(s.OrderBudget().Hold(directory))
}

// NextAttempt returns when the next order can start at the CA that was used last, or 0 if one is due or in progress.
// The result has a reason if a limit postpones the order.
func (s *Snapshot) NextAttempt(c *Certificate, date int64) Hold {
	next, hold := Hold{Until: s.NextOrder(c)}, s.OrderHold(c, s.OrderBudget().Directory)
	switch {
	case c.Orders.InProgress(date):
		return Hold{}
	case hold.Until > date:
		return next.Later(hold)
	}
	return next
}

// StartOrders records that the leader is about to order certificates, so that the orders count against the CA's limits
// even if the leader fails.
type StartOrders struct {
	Term   uint64
	Hosts  []string
	Budget OrderBudget // after these orders
	Date   int64
	Time   int64
}

func (c StartOrders) info() commandInfo {
	return commandInfo{kind: "StartOrders", level: 4, at: c.Time, leader: true, term: c.Term}
}

func (c StartOrders) apply(t *tx) (any, error) {
	t.changeOrderBudget(func(b *OrderBudget) { *b = c.Budget })
	for _, host := range c.Hosts {
		// This fails only for an API certificate that has just been removed.
		_, _ = t.changeCertificate(host, func(row *Certificate) {
			row.Orders = row.Orders.Start(c.Budget.Directory, c.Date)
		})
	}
	return Done{Index: t.index}, nil
}

func (t *tx) changeOrderBudget(change func(*OrderBudget)) {
	if old := t.next.ACMEAccount(); old != nil {
		row := *old
		change(&row.Budget)
		tableOf[ACMEAccount](t.next).put(t, &row)
	}
}

// SetChallengeRecords stores the TXT records that may exist for a certificate, so that any leader can remove them.
type SetChallengeRecords struct {
	Term    uint64
	Host    string
	Records []ChallengeRecord
	Time    int64
}

func (c SetChallengeRecords) info() commandInfo {
	return commandInfo{kind: "SetChallengeRecords", level: 4, at: c.Time, leader: true, term: c.Term}
}

func (c SetChallengeRecords) apply(t *tx) (any, error) {
	return t.changeCertificate(c.Host, func(row *Certificate) { row.Orders = row.Orders.WithRecords(c.Records) })
}

// NoteOrder records the result of an ACME order. A failed order leaves the existing certificate in place.
type NoteOrder struct {
	Term    uint64
	Host    string
	Issued  *IssuedCertificate `json:",omitempty"`
	Problem string             `json:",omitempty"`
	Date    int64
	Time    int64

	// The remaining fields require level 4.
	Unvalidated bool  `json:",omitempty"` // the order failed before the CA was asked to validate a name
	RetryAfter  int64 `json:",omitempty"` // the CA has asked for no new order before this date
	Account     bool  `json:",omitempty"` // RetryAfter applies to all certificates

	Cause cause.Code `json:",omitempty"` // the code for Problem; from level 5 on
}

func (c NoteOrder) info() commandInfo {
	limits := c.Unvalidated || c.RetryAfter != 0 || c.Account || c.Issued != nil && c.Issued.Base
	level := max(feature.Certificates, needs(feature.OrderLimits, limits), needs(feature.Causes, c.Cause != ""))
	return commandInfo{kind: "NoteOrder", level: level, at: c.Time, leader: true, term: c.Term}
}

func (c NoteOrder) apply(t *tx) (any, error) {
	if c.Account {
		t.changeOrderBudget(func(b *OrderBudget) { b.RetryAfter = max(b.RetryAfter, c.RetryAfter) })
	}
	return t.changeCertificate(c.Host, func(row *Certificate) {
		row.Orders = row.Orders.Finish(c.Date, c.Issued != nil, !c.Unvalidated, c.RetryAfter)
		row.Problem, row.ProblemCause = truncate(c.Problem, maxTextBytes), c.Cause
		row.Tried = c.Date
		row.Renew = false
		row.Failures++
		if c.Issued != nil {
			row.Issued, row.Failures = c.Issued, 0
		}
	})
}
