package listing

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
)

// maxSortFields limits the number of fields in ?sort.
const maxSortFields = 4

// sortedPage implements Page for a query with Sort. It scans all rows, counts the matches and builds the items of one
// page.
func sortedPage[Row, Item any](
	ctx context.Context, q Query, rows iter.Seq[*Row], key func(*Row) string, item func(*Row) Item,
) ([]Item, Position, error) {
	by, err := newOrder(q.Sort, reflect.TypeFor[*Item](), reflect.TypeFor[*Row]())
	if err != nil {
		return nil, Position{}, err
	}
	keep, err := newMatcher[Row, Item](ctx, q)
	if err != nil {
		return nil, Position{}, err
	}
	type entry struct {
		row *Row
		key string
		by  []sortValue
	}
	var all []entry // items are not stored, because the list may be very long
	for row := range rows {
		it := item(row)
		if ok, err := keep(&it, row); err != nil {
			return nil, Position{}, err
		} else if ok {
			all = append(all, entry{row, key(row), by.values(&it, row)})
		}
	}
	slices.SortFunc(all, func(a, b entry) int { return cmp.Or(by.compare(a.by, b.by), strings.Compare(a.key, b.key)) })
	if q.Reverse {
		slices.Reverse(all)
	}
	from, first, err := parseSortedToken(q.NextToken)
	if err != nil {
		return nil, Position{}, err
	}
	if at := slices.IndexFunc(all, func(p entry) bool { return p.key == first }); first != "" && at >= 0 {
		from = at
	}
	from = min(from, len(all))
	to := min(from+q.PerPage, len(all))
	pos := Position{Total: strconv.Itoa(len(all))}
	if to < len(all) {
		pos.NextToken = strconv.Itoa(to) + "." + url.PathEscape(all[to].key)
	}
	items := make([]Item, 0, to-from)
	for _, p := range all[from:to] {
		items = append(items, item(p.row))
	}
	return items, pos, nil
}

// parseSortedToken parses the next token of a sorted list. A number such as "200" skips that many items. A token from a
// previous page also has the key of its first item, because the list may have shifted.
func parseSortedToken(token string) (skip int, first string, err error) {
	if token == "" {
		return 0, "", nil
	}
	number, key, _ := strings.Cut(token, ".")
	if skip, err = strconv.Atoi(number); err == nil && skip >= 0 {
		first, err = url.PathUnescape(key)
	}
	if err != nil || skip < 0 {
		return 0, "", api.NewError(api.CodeInvalid, "use the token that the previous page returned, or a number of "+
			"items to skip", "next_token %q is invalid for a sorted list", token)
	}
	return skip, first, nil
}

// order is the sort order of a list. "Standing,-SubmitTime" has two fields, of which the second is descending.
type order []struct {
	field      filterField
	descending bool
}

// newOrder parses ?sort, which accepts the same fields as a filter.
func newOrder(text string, sources ...reflect.Type) (order, error) {
	names := strings.Split(text, ",")
	if len(names) > maxSortFields {
		return nil, api.NewError(api.CodeInvalid, "", "sort=%q has %d fields, the limit is %d", text, len(names),
			maxSortFields)
	}
	known, out := fieldsOf(sources), make(order, len(names))
	for i, name := range names {
		name, out[i].descending = strings.CutPrefix(strings.TrimSpace(name), "-")
		path := strings.Split(name, ".")
		field, ok := known[path[0]]
		if !ok {
			return nil, badSort(path[0], slices.Sorted(maps.Keys(known)))
		}
		index := slices.Clone(field.index)
		for _, part := range path[1:] {
			for field.typ.Kind() == reflect.Pointer {
				field.typ = field.typ.Elem()
			}
			if field.typ.Kind() != reflect.Struct {
				return nil, notSortable(name, field.typ)
			}
			inner, ok := field.typ.FieldByName(part)
			if !ok || !inner.IsExported() {
				return nil, badSort(name, FieldNames(field.typ))
			}
			index = append(index, inner.Index...)
			field.typ = inner.Type
		}
		field.index = index
		if !sortable(field.typ) {
			return nil, notSortable(name, field.typ)
		}
		out[i].field = field
	}
	return out, nil
}

func badSort(name string, known []string) error {
	next := DidYouMean(wording.Nearest(name[strings.LastIndexByte(name, '.')+1:], known))
	return api.NewError(api.CodeInvalid, cmp.Or(next, "valid fields are "+strings.Join(known, ", ")),
		"unknown field %q in sort", name)
}

func notSortable(name string, t reflect.Type) error {
	return api.NewError(api.CodeInvalid, "sort by a string or a number, such as ID",
		"a list cannot be sorted by %s, which is a %s", name, t.Kind())
}

// ranked is implemented by values that define a custom sort order.
type ranked interface{ Rank() int }

func sortable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.String, reflect.Bool, reflect.Float32, reflect.Float64:
		return true
	}
	return reflect.Zero(t).CanInt() || reflect.Zero(t).CanUint()
}

// sortValue is the value of one sort field, either a number or a string.
type sortValue struct {
	number float64
	text   string
}

// values returns an item's sort values. A missing value sorts as the zero value.
func (o order) values(sources ...any) []sortValue {
	out := make([]sortValue, len(o))
	for i, by := range o {
		v, err := reflect.ValueOf(sources[by.field.source]).Elem().FieldByIndexErr(by.field.index)
		if err == nil {
			out[i] = sortValueOf(v)
		}
	}
	return out
}

func sortValueOf(v reflect.Value) sortValue {
	if r, ok := v.Interface().(ranked); ok {
		return sortValue{number: float64(r.Rank())}
	}
	switch {
	case v.CanInt():
		return sortValue{number: float64(v.Int())}
	case v.CanUint():
		return sortValue{number: float64(v.Uint())}
	case v.CanFloat():
		return sortValue{number: v.Float()}
	case v.Kind() == reflect.Bool && v.Bool():
		return sortValue{number: 1}
	case v.Kind() == reflect.Bool:
		return sortValue{}
	}
	return sortValue{text: v.String()}
}

func (o order) compare(a, b []sortValue) int {
	for i, by := range o {
		c := cmp.Or(cmp.Compare(a[i].number, b[i].number), compareNames(a[i].text, b[i].text))
		if by.descending {
			c = -c
		}
		if c != 0 {
			return c
		}
	}
	return 0
}

// compareNames compares strings in natural order, so "web-2" sorts before "web-10".
func compareNames(a, b string) int {
	for a != "" && b != "" {
		x, y := leadingDigits(a), leadingDigits(b)
		if x == 0 || y == 0 {
			if a[0] != b[0] {
				return cmp.Compare(a[0], b[0])
			}
			a, b = a[1:], b[1:]
			continue
		}
		m := strings.TrimLeft(a[:x], "0")
		n := strings.TrimLeft(b[:y], "0")
		if c := cmp.Or(cmp.Compare(len(m), len(n)), strings.Compare(m, n)); c != 0 {
			return c
		}
		a, b = a[x:], b[y:]
	}
	return cmp.Compare(len(a), len(b))
}

func leadingDigits(s string) int {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return i
		}
	}
	return len(s)
}
