package cron

import lru "github.com/hashicorp/golang-lru/v2"

// maxCachedExpressions limits the cache, whose entries take about 1 KB each.
const maxCachedExpressions = 4096

// parsed holds valid expressions by their text. Parsing costs several times as much as Next, and the cluster overview
// needs the schedule of every periodic job. Time zones are not cached, so that an update of the host's zones applies.
var parsed, _ = lru.New[string, expression](maxCachedExpressions) // fails only for a size below 1

// cachedExpression is like parseExpression, but parses a text only once.
func cachedExpression(text string) (expression, error) {
	e, ok := parsed.Get(text)
	if !ok {
		var err error
		if e, err = parseExpression(text); err != nil {
			return expression{}, err
		}
		parsed.Add(text, e)
	}

	// Next assigns to a field of its expression. It only reads the slices and maps that the copies share.
	private := *e.cron
	e.cron = &private
	return e, nil
}
