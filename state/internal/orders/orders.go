package orders

import (
	"slices"
	"time"
)

const (
	maxFailures, failureWindow     = 5, time.Hour
	maxDuplicates, duplicateWindow = 5, 7 * 24 * time.Hour
	budgetWindow                   = 3 * time.Hour
	// minLimitedLifetime exempts the certificates of private CAs that are renewed every few hours from maxDuplicates.
	minLimitedLifetime = 6 * 24 * time.Hour
	// maxDuration is longer than any order takes.
	maxDuration = 2 * time.Hour
	// maxDrift is more than the date changes without a call of Redated.
	maxDrift = time.Minute
	// maxEntries limits the orders and the records in a history.
	maxEntries = 32
)

// Backoff returns the time to wait after a number of consecutive failures. It grows fourfold up to 6 hours. After about
// a week it is a day, the highest rate of failures at which Let's Encrypt never blocks a name.
func Backoff(failures int) time.Duration {
	if failures >= 30 {
		return 24 * time.Hour
	}
	return min(15*time.Second<<(2*min(failures-1, 8)), 6*time.Hour)
}

// Hold postpones an order.
type Hold struct {
	Until  int64
	Reason string
}

// Later returns the hold that ends later.
func (h Hold) Later(other Hold) Hold {
	if other.Until > h.Until {
		return other
	}
	return h
}

const askedToWait = "the CA has asked to retry later"

// History records the recent orders for one certificate. A nil History is empty.
type History struct {
	Orders     []Order  `json:",omitempty"` // those that count against a limit, oldest first
	Running    bool     `json:",omitempty"` // the last of Orders has no result
	Directory  string   `json:",omitempty"` // of the CA of the last order
	RetryAfter int64    `json:",omitempty"` // from that CA
	Records    []Record `json:",omitempty"` // that may exist in DNS
}

// Order is an order that was issued, has failed validation, or has an unknown result.
type Order struct {
	Directory string
	Date      int64
	Issued    bool `json:",omitempty"`
}

// Record is a TXT record of a DNS-01 challenge. It contains no secret.
type Record struct {
	Domain  string // the name that is validated
	Name    string // the record's name, after following CNAME records
	Zone    string
	KeyAuth string // the key authorization, whose digest is the record's value
}

func (h *History) clone() *History {
	if h == nil {
		return &History{}
	}
	next := *h
	next.Orders = slices.Clone(h.Orders)
	return &next
}

// Start returns the history with a new order.
func (h *History) Start(directory string, date int64) *History {
	next := h.clone()
	next.Orders = slices.DeleteFunc(next.Orders, func(o Order) bool {
		return o.Date+int64(duplicateWindow) < date || !o.Issued && o.Date+int64(failureWindow) < date
	})
	next.Orders = append(next.Orders[max(0, len(next.Orders)+1-maxEntries):], Order{Directory: directory, Date: date})
	next.Running, next.Directory, next.RetryAfter = true, directory, 0
	return next
}

// Finish returns the history with the result of the running order. validated means that the CA was asked to validate a
// name.
func (h *History) Finish(date int64, issued, validated bool, retryAfter int64) *History {
	if h == nil || !h.Running {
		return h
	}
	next := h.clone()
	next.Running, next.RetryAfter = false, retryAfter
	next.Orders = next.Orders[:len(next.Orders)-1]
	if issued || validated {
		next.Orders = append(next.Orders, Order{Directory: h.Directory, Date: date, Issued: issued})
	}
	return next
}

// InProgress reports whether an order has started recently and has no result.
func (h *History) InProgress(date int64) bool {
	return h != nil && h.Running && date < h.Orders[len(h.Orders)-1].Date+int64(maxDuration)
}

// WithRecords returns the history with the newest of the given records.
func (h *History) WithRecords(records []Record) *History {
	next := h.clone()
	next.Records = records[max(0, len(records)-maxEntries):]
	return next
}

// Leftovers returns the records that may exist in DNS.
func (h *History) Leftovers() []Record {
	if h == nil {
		return nil
	}
	return h.Records
}

// Matters reports whether forgetting the history could lead to an order that exceeds a limit.
func (h *History) Matters(date int64) bool {
	return h != nil && (h.RetryAfter > date ||
		slices.ContainsFunc(h.Orders, func(o Order) bool { return date < o.Date+int64(failureWindow) }))
}

// Hold returns the hold on an order at a CA. lifetime is that of the last certificate.
func (h *History) Hold(directory string, lifetime time.Duration) (hold Hold) {
	if h == nil {
		return hold
	}
	if h.Directory == directory && h.RetryAfter != 0 {
		hold = Hold{h.RetryAfter, askedToWait}
	}
	if date, found := h.nthLast(maxFailures, directory, false); found {
		hold = hold.Later(Hold{date + int64(failureWindow), "5 validations have failed within an hour"})
	}
	if date, found := h.nthLast(maxDuplicates, directory, true); found && lifetime >= minLimitedLifetime {
		hold = hold.Later(Hold{date + int64(duplicateWindow), "5 certificates were issued within a week"})
	}
	return hold
}

// nthLast returns the date of the nth last order at a CA with the given result.
func (h *History) nthLast(n int, directory string, issued bool) (date int64, found bool) {
	for _, o := range slices.Backward(h.Orders) {
		if o.Directory == directory && o.Issued == issued {
			n--
		}
		if n == 0 {
			return o.Date, true
		}
	}
	return 0, false
}

// Budget limits the rate of an account's orders at one CA. It is a token bucket that holds half of the limit, and gains
// the other half in three hours, so that no period of three hours exceeds the limit.
type Budget struct {
	Directory  string `json:",omitempty"`
	Full       int64  `json:",omitempty"` // when the bucket is full again
	Next       int64  `json:",omitempty"` // when it has a token
	RetryAfter int64  `json:",omitempty"` // the CA has asked for no requests before this date
}

// Take returns the budget after one more order, given a limit of orders in three hours. ok is false if the order has to
// wait.
func (b Budget) Take(directory string, limit int, date int64) (next Budget, ok bool) {
	if b.Directory != directory {
		b = Budget{Directory: directory}
	}
	if b.Hold(directory).Until > date {
		return b, false
	}
	interval := int64(budgetWindow) / int64(max(1, limit/2))
	b.Full = max(b.Full, date) + interval
	b.Next = b.Full + interval - int64(budgetWindow)
	return b, true
}

// Hold returns the hold on all orders at a CA.
func (b Budget) Hold(directory string) Hold {
	if b.Directory != directory {
		return Hold{}
	}
	return Hold{b.RetryAfter, askedToWait}.Later(Hold{b.Next, "the cluster has reached ingress.acme.max_orders"})
}
