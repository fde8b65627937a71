package access

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
)

// minTokenPrefix is the shortest accessor ID prefix that selects a token for modification. It keeps the name of a
// deleted token, such as "db", from matching an unrelated ID.
const minTokenPrefix = 4

// tokenFinder returns a function that finds a token by its name, its accessor ID or a prefix of at least minPrefix.
func tokenFinder(
	c *api.Client, minPrefix int,
) func(context.Context, string, api.QueryOptions) (api.ACLTokenView, error) {
	return func(ctx context.Context, word string, q api.QueryOptions) (api.ACLTokenView, error) {
		if _, err := uuid.Parse(word); err == nil {
			if t, err := c.FindACLToken(ctx, word, q); !cli.IsNotFound(err) {
				return t, err
			}
		}
		all, _, err := api.All(ctx, c.ACLTokens, q)
		if err != nil {
			return api.ACLTokenView{}, err
		}
		return pickToken(all, word, minPrefix)
	}
}

// pickToken returns the token that word identifies, or an error unless exactly one matches.
func pickToken(all []api.ACLTokenView, word string, minPrefix int) (api.ACLTokenView, error) {
	found := wording.Matches(word, all, func(t api.ACLTokenView) (string, string) { return t.AccessorID, t.Name })
	if len(word) < minPrefix {
		found = slices.DeleteFunc(found, func(t api.ACLTokenView) bool { return t.Name != word })
	}

	switch len(found) {
	case 0:
		return api.ACLTokenView{}, tokenNotFound(all, word)
	case 1:
		return found[0], nil
	}
	slices.SortStableFunc(found, func(a, b api.ACLTokenView) int { return a.CreateTime.Compare(b.CreateTime) })
	const maxListed = 10
	var list strings.Builder
	for _, t := range found[:min(len(found), maxListed)] {
		fmt.Fprintf(&list, "\n    %s  %s  created %s  %s", t.AccessorID, cli.OneLine(cli.OrDash(t.Name)),
			t.CreateTime.Local().Format(time.RFC3339),
			cmp.Or(strings.Join(slices.Concat(t.Policies, t.Roles), ","), t.Type))
	}
	if len(found) > maxListed {
		list.WriteString("\n    …")
	}
	return api.ACLTokenView{}, api.NewError(api.CodeConflict, "specify the token by its accessor ID",
		"%q is ambiguous: it matches %d tokens%s", word, len(found), list.String())
}

func tokenNotFound(all []api.ACLTokenView, word string) error {
	hint := "list them with `drover acl token list`"
	if slices.ContainsFunc(all, func(t api.ACLTokenView) bool { return strings.HasPrefix(t.AccessorID, word) }) {
		return api.NewError(api.CodeNotFound,
			fmt.Sprintf("use at least %d characters of an accessor ID", minTokenPrefix),
			"no token is named %q", word)
	}
	if near := wording.Nearest(word, cli.Names(all, func(t api.ACLTokenView) string { return t.Name })); near != "" {
		hint = "did you mean " + near + "?"
	}
	return api.NewError(api.CodeNotFound, hint, "no token has the name or accessor ID %q", word)
}
