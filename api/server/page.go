package server

import (
	"iter"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// page turns the rows of a list into one page of items that match the filter. The rows come in the order of their
// keys; a page begins at the key that the previous page returned as its next token.
func page[Row, Item any](c *call, rows iter.Seq[*Row], key func(*Row) string, item func(*Row) Item) ([]Item, error) {
	if c.opts.sort != "" {
		return sortedPage(c, rows, key, item)
	}
	from, err := url.PathUnescape(c.opts.nextToken)
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "use the token that the previous page returned",
			"next_token %q is invalid", c.opts.nextToken)
	}
	keep, err := keeps[Row, Item](c)
	if err != nil {
		return nil, err
	}
	if c.opts.reverse {
		all := slices.Collect(rows)
		slices.Reverse(all)
		rows = slices.Values(all)
	}
	items := make([]Item, 0, min(c.opts.perPage, 64))
	for row := range rows {
		k := key(row)
		if c.opts.nextToken != "" && (k < from && !c.opts.reverse || k > from && c.opts.reverse) {
			continue
		}
		it := item(row)
		if ok, err := keep(&it, row); err != nil {
			return nil, err
		} else if !ok {
			continue
		}
		if len(items) == c.opts.perPage {
			c.nextToken = url.PathEscape(k)
			return items, nil
		}
		items = append(items, it)
	}
	if c.opts.nextToken == "" {
		c.total = strconv.Itoa(len(items))
	}
	return items, nil
}

// keeps is the filter of a request.
func keeps[Row, Item any](c *call) (func(*Item, *Row) (bool, error), error) {
	if c.opts.filter == "" {
		return func(*Item, *Row) (bool, error) { return true, nil }, nil
	}
	f, err := newFilter(c.opts.filter, reflect.TypeFor[*Item](), reflect.TypeFor[*Row]())
	if err != nil {
		return nil, err
	}
	began, seen := time.Now(), 0
	return func(it *Item, row *Row) (bool, error) {
		seen++
		if seen%256 == 0 && (c.ctx.Err() != nil || time.Since(began) > maxFilterTime) {
			return false, api.NewError(api.CodeTimeout,
				"narrow the list by prefix or namespace, or simplify the filter",
				"the filter took longer than %s for the first %d items", maxFilterTime, seen)
		}
		return f.matches(it, row)
	}, nil
}

// Keys of rows, in the order of their tables.
func jobKeyOf(j *state.Job) string { return j.Namespace + "\x00" + j.ID }

func nodeKeyOf(n *state.Node) string { return n.ID }

func allocKeyOf(a *state.Alloc) string { return a.ID }

// byAllocID sorts allocations by ID, as pages need them; the state has those of a job or node in the order of their
// creation.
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

// filtered yields the rows that keep returns true for.
func filtered[Row any](rows iter.Seq[Row], keep func(Row) bool) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for row := range rows {
			if keep(row) && !yield(row) {
				return
			}
		}
	}
}
