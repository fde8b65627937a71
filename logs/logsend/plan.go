package logsend

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/runtime/tasklog"
)

// transfer is what a round sends of one task: its output from an offset on.
type transfer struct {
	*task
	from tasklog.Offsets
}

func (t transfer) size() int64 { return sum(t.after(t.from)) }

// replaces reports whether the transfer has all of the task's recent output.
func (t transfer) replaces() bool { return t.from == t.window() }

// after returns the number of bytes that follow a position.
func (t *task) after(from tasklog.Offsets) []int64 {
	return []int64{max(0, t.Sizes[0]-from[0]), max(0, t.Sizes[1]-from[1])}
}

// newest moves a position forward until at most limit bytes follow it. One stream cannot displace the other.
func (t *task) newest(from tasklog.Offsets, limit int64) tasklog.Offsets {
	share := fairShare(t.after(from), limit)
	return tasklog.Offsets{max(from[0], t.Sizes[0]-share), max(from[1], t.Sizes[1]-share)}
}

// window returns the start of the task's recent output.
func (t *task) window() tasklog.Offsets { return t.newest(tasklog.Offsets{}, tasklog.CopyWindow) }

// plan divides budget bytes of new output among the namespaces, and then among their tasks. While credit remains, the
// tasks with the oldest gaps send their whole window. It returns the transfers from small to large, and the credit that
// is left, which may be negative.
func plan(tasks []*task, budget, credit int64) (transfers []transfer, left int64) {
	demands := map[string][]int64{}
	for _, t := range tasks {
		demands[t.Namespace] = append(demands[t.Namespace], min(sum(t.after(t.sent)), tasklog.CopyWindow))
	}
	var totals []int64
	for _, d := range demands {
		totals = append(totals, sum(d))
	}
	shares, perNamespace := map[string]int64{}, fairShare(totals, budget)
	for namespace, d := range demands {
		shares[namespace] = min(fairShare(d, perNamespace), tasklog.CopyWindow)
	}

	byGap := func(a, b *task) int { return a.gapSince.Compare(b.gapSince) }
	for _, t := range slices.SortedStableFunc(slices.Values(tasks), byGap) {
		next := transfer{t, t.newest(t.sent, shares[t.Namespace])}
		if !t.gapSince.IsZero() && credit > 0 {
			next.from = t.window()
			credit -= next.size()
		}
		if next.size() > 0 || t.sentRun != t.RunStart {
			transfers = append(transfers, next)
		}
	}

	slices.SortStableFunc(transfers, func(a, b transfer) int { return cmp.Compare(a.size(), b.size()) })
	return transfers, credit
}

// fairShare returns the highest limit for each demand with which they add up to at most total.
func fairShare(demands []int64, total int64) int64 {
	left := total
	for i, d := range slices.Sorted(slices.Values(demands)) {
		if share := left / int64(len(demands)-i); d > share {
			return share
		}
		left -= d
	}
	return total
}

func sum(values []int64) (total int64) {
	for _, v := range values {
		total += v
	}
	return total
}
