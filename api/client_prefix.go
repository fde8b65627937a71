package api

import (
	"context"
	"fmt"
	"strings"
)

// All reads every page of a list: all, err := api.All(ctx, c.Jobs, api.QueryOptions{}).
func All[T any](
	ctx context.Context, list func(context.Context, QueryOptions) ([]T, QueryMeta, error), q QueryOptions,
) ([]T, QueryMeta, error) {
	var all []T
	seen := map[string]bool{}
	for {
		items, meta, err := list(ctx, q)
		if err != nil {
			return nil, meta, err
		}
		all = append(all, items...)
		if meta.NextToken == "" {
			return all, meta, nil
		}
		if seen[meta.NextToken] { // a faulty server would be asked forever
			return nil, meta, NewError(CodeInternal, "check that the agent and this program have the same version",
				"the agent's pages repeat: %q follows twice", meta.NextToken)
		}
		seen[meta.NextToken] = true
		q.NextToken, q.Index = meta.NextToken, 0
	}
}

// maxCandidates bounds how many matches an error names.
const maxCandidates = 8

// unique picks the only match of a prefix.
func unique[T any](kind, prefix string, more bool, items []T, id func(T) string) (T, error) {
	var none T
	list := kind + " status" // of the command line
	switch kind {
	case "alloc":
		kind = "allocation"
	case "token":
		list = "acl token list"
	}
	for _, it := range items {
		if id(it) == prefix {
			return it, nil // a whole ID, even if others begin with it
		}
	}
	switch len(items) {
	case 0:
		return none, NewError(CodeNotFound, fmt.Sprintf("list them with `drover %s`", list),
			"no %s begins with %q", kind, prefix)
	case 1:
		return items[0], nil
	}
	var names []string
	for _, it := range items[:min(len(items), maxCandidates)] {
		names = append(names, id(it))
	}
	tail := ""
	if more || len(items) > maxCandidates {
		tail = ", …"
	}
	next := "use a longer prefix"
	if kind == "job" {
		next = "use the whole name" // changing it takes no less
	}
	return none, NewError(CodeConflict, next,
		"more than one %s begins with %q: %s%s", kind, prefix, strings.Join(names, ", "), tail)
}

// FindACLToken reads the token with the accessor ID prefix, or the only one whose accessor ID begins with it.
func (c *Client) FindACLToken(ctx context.Context, prefix string, q QueryOptions) (ACLTokenView, error) {
	q.Prefix, q.PerPage = prefix, 50
	items, meta, err := c.ACLTokens(ctx, q)
	if err != nil {
		return ACLTokenView{}, err
	}
	return unique("token", prefix, meta.NextToken != "", items, func(t ACLTokenView) string { return t.AccessorID })
}
