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
		if seen[meta.NextToken] { // a faulty server would cause an endless loop
			return nil, meta, NewError(CodeInternal, "check that the agent and this client are the same version",
				"the agent returned the page token %q twice", meta.NextToken)
		}
		seen[meta.NextToken] = true
		q.NextToken, q.Index = meta.NextToken, 0
	}
}

// maxCandidates limits the number of matches that an error lists.
const maxCandidates = 8

// uniqueMatch returns the item whose ID equals prefix, or else the only item. truncated reports whether there are more
// matches than items.
func uniqueMatch[T any](kind, prefix string, truncated bool, items []T, id func(T) string) (T, error) {
	var zero T
	list := kind + " status" // the CLI command that lists this kind
	switch kind {
	case "alloc":
		kind = "allocation"
	case "token":
		list = "acl token list"
	}
	for _, it := range items {
		if id(it) == prefix {
			return it, nil // an exact match wins over longer IDs
		}
	}
	switch len(items) {
	case 0:
		return zero, NewError(CodeNotFound, fmt.Sprintf("list them with `drover %s`", list),
			"no %s matches the prefix %q", kind, prefix)
	case 1:
		return items[0], nil
	}
	var names []string
	for _, it := range items[:min(len(items), maxCandidates)] {
		names = append(names, id(it))
	}
	tail := ""
	if truncated || len(items) > maxCandidates {
		tail = ", …"
	}
	next := "use a longer prefix"
	if kind == "job" {
		next = "use the full name" // commands that modify a job do not accept a prefix
	}
	return zero, NewError(CodeConflict, next,
		"more than one %s matches the prefix %q: %s%s", kind, prefix, strings.Join(names, ", "), tail)
}

// FindACLToken returns the token whose accessor ID equals prefix, or the only one whose accessor ID starts with it.
func (c *Client) FindACLToken(ctx context.Context, prefix string, q QueryOptions) (ACLTokenView, error) {
	q.Prefix, q.PerPage = prefix, 50
	items, meta, err := c.ACLTokens(ctx, q)
	if err != nil {
		return ACLTokenView{}, err
	}
	return uniqueMatch("token", prefix, meta.NextToken != "", items, func(t ACLTokenView) string {
		return t.AccessorID
	})
}
