package orders

// Redated returns the history after the clock was set to a date by a step.
func (h *History) Redated(step, date int64) *History {
	if h == nil {
		return nil
	}

	next := h.clone()
	next.RetryAfter = shifted(h.RetryAfter, step)
	for i, o := range h.Orders {
		next.Orders[i].Date = min(o.Date+step, date)
	}
	return next
}

// Redated returns the budget after the clock was set to a date by a step. A budget that is more than used up was dated
// by a wrong clock, and starts again.
func (b Budget) Redated(step, date int64) Budget {
	b.Full, b.Next, b.RetryAfter = shifted(b.Full, step), shifted(b.Next, step), shifted(b.RetryAfter, step)
	if b.Full > date+int64(budgetWindow+maxDrift) {
		return Budget{Directory: b.Directory}
	}
	return b
}

func shifted(date, step int64) int64 {
	if date == 0 {
		return 0
	}
	return date + step
}
