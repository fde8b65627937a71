package listing

import (
	"context"
	"iter"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/drover-io/drover/api"
)

// Query holds the list parameters of a request.
type Query struct {
	Filter    string
	Sort      string
	Reverse   bool
	PerPage   int
	NextToken string
}

// Position locates a page in its list. The fields are the values of response headers.
type Position struct {
	NextToken string // empty on the last page
	Total     string // number of items in the whole list; empty if it was not counted
}

// Page returns one page of the items that match the query. rows must be sorted by key. A page starts at the key that
// the previous page returned as its next token.
func Page[Row, Item any](
	ctx context.Context, q Query, rows iter.Seq[*Row], key func(*Row) string, item func(*Row) Item,
) ([]Item, Position, error) {
	if q.Sort != "" {
		return sortedPage(ctx, q, rows, key, item)
	}
	from, err := url.PathUnescape(q.NextToken)
	if err != nil {
		return nil, Position{}, api.NewError(api.CodeInvalid, "use the token that the previous page returned",
			"next_token %q is invalid", q.NextToken)
	}
	keep, err := newMatcher[Row, Item](ctx, q)
	if err != nil {
		return nil, Position{}, err
	}
	if q.Reverse {
		all := slices.Collect(rows)
		slices.Reverse(all)
		rows = slices.Values(all)
	}
	items := make([]Item, 0, min(q.PerPage, 64))
	for row := range rows {
		k := key(row)
		if q.NextToken != "" && (k < from && !q.Reverse || k > from && q.Reverse) {
			continue
		}
		it := item(row)
		if ok, err := keep(&it, row); err != nil {
			return nil, Position{}, err
		} else if !ok {
			continue
		}
		if len(items) == q.PerPage {
			return items, Position{NextToken: url.PathEscape(k)}, nil
		}
		items = append(items, it)
	}
	var pos Position
	if q.NextToken == "" {
		pos.Total = strconv.Itoa(len(items))
	}
	return items, pos, nil
}

// newMatcher returns a function that applies the query's filter to an item and its row.
func newMatcher[Row, Item any](ctx context.Context, q Query) (func(*Item, *Row) (bool, error), error) {
	if q.Filter == "" {
		return func(*Item, *Row) (bool, error) { return true, nil }, nil
	}
	f, err := newFilter(q.Filter, reflect.TypeFor[*Item](), reflect.TypeFor[*Row]())
	if err != nil {
		return nil, err
	}
	start, seen := time.Now(), 0
	return func(it *Item, row *Row) (bool, error) {
		seen++
		if seen%256 == 0 && (ctx.Err() != nil || time.Since(start) > maxFilterTime) {
			return false, api.NewError(api.CodeTimeout,
				"narrow the list by prefix or namespace, or simplify the filter",
				"the filter took longer than %s for the first %d items", maxFilterTime, seen)
		}
		return f.matches(it, row)
	}, nil
}
