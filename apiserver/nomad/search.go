package nomad

import (
	"errors"
	"net/url"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
)

// maxMatches limits the matches of each search context, as in Nomad.
const maxMatches = 20

// searchPrefix adds the contexts that only Nomad searches, with which `nomad status` resolves any ID.
func searchPrefix(x *exchange) (any, error) {
	req, err := decodeObject(x)
	if err != nil {
		return nil, err
	}
	lists := map[string]string{"evals": "evaluation.list", "deployment": "deployment.list"}
	context, prefix := req.text("Context"), req.text("Prefix")
	all := context == "" || context == api.ContextAll
	out := api.SearchResponse{Matches: map[string][]string{}, Truncations: map[string]bool{}}
	if lists[context] == "" {
		if err := x.call("search.prefix", "", x.query, req, &out); err != nil {
			return nil, err
		}
	}
	if all { // Nomad's clients cannot display images, and would take a match for an ambiguous ID
		delete(out.Matches, api.ContextImages)
		delete(out.Truncations, api.ContextImages)
	}
	for name, route := range lists {
		if !all && name != context {
			continue
		}
		ids, err := listIDs(x, route, prefix)
		if err != nil && !(all && errors.Is(err, api.ErrForbidden)) {
			return nil, err
		}
		out.Matches[name], out.Truncations[name] = ids[:min(len(ids), maxMatches)], len(ids) > maxMatches
	}
	return out, nil
}

// listIDs returns the first UUIDs of a list that start with prefix. It returns more than maxMatches if there are more.
func listIDs(x *exchange, route, prefix string) ([]string, error) {
	ids := []string{}
	if strings.Trim(prefix, "0123456789abcdef-") != "" {
		return ids, nil
	}
	query := url.Values{"namespace": {x.namespace()}, "prefix": {prefix}, "per_page": {strconv.Itoa(maxMatches + 1)}}
	var items []struct{ ID string }
	err := x.lookup(route, "", query, &items)
	for _, item := range items {
		ids = append(ids, item.ID)
	}
	return ids, err
}
