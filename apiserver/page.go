package apiserver

import (
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/state"
)

// page returns the page of rows that the request selects, as items, and records the paging headers in c.
func page[Row, Item any](c *call, rows iter.Seq[*Row], key func(*Row) string, item func(*Row) Item) ([]Item, error) {
	q := listing.Query{
		Filter:    c.opts.filter,
		Sort:      c.opts.sort,
		Reverse:   c.opts.reverse,
		PerPage:   c.opts.perPage,
		NextToken: c.opts.nextToken,
	}
	if c.mayHide() { // a filter could otherwise test a hidden value
		whole := item
		item = func(row *Row) Item { return shown(c, whole(row)) }
	}
	items, pos, err := listing.Page(c.ctx, q, rows, key, item)
	c.nextToken, c.total = pos.NextToken, pos.Total
	return items, err
}

// jobKeyOf returns a job's paging key. Like the other paging keys, it sorts in the order of the state's table.
func jobKeyOf(j *state.Job) string { return j.Namespace + "\x00" + j.ID }

func nodeKeyOf(n *state.Node) string { return n.ID }

func allocKeyOf(a *state.Alloc) string { return a.ID }

// byAllocID sorts allocations by ID, as paging requires. The state returns those of a job or node in creation order.
func byAllocID(rows iter.Seq[*state.Alloc]) iter.Seq[*state.Alloc] {
	return func(yield func(*state.Alloc) bool) {
		sorted := slices.SortedFunc(rows, func(a, b *state.Alloc) int { return strings.Compare(a.ID, b.ID) })
		for _, a := range sorted {
			if !yield(a) {
				return
			}
		}
	}
}

// filtered yields the rows for which keep returns true.
func filtered[Row any](rows iter.Seq[Row], keep func(Row) bool) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for row := range rows {
			if keep(row) && !yield(row) {
				return
			}
		}
	}
}
