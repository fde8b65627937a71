package varref

import (
	"regexp"
	"strconv"
	"strings"
)

var envItem = regexp.MustCompile(`=\{\{ index \(nomadVar "([^"]*)"\) (".*") \| toJSON }}`)

// Item names an item of a variable.
type Item struct{ Path, Name string }

// EnvItems returns the items that the template of a secret block with only path and env assigns to environment
// variables. That template renders a missing item as "".
func EnvItems(template string) (items []Item) {
	if !strings.HasPrefix(template, "{{ range $item, $value := nomadVar ") {
		return nil
	}

	for _, m := range envItem.FindAllStringSubmatch(template, -1) {
		name, _ := strconv.Unquote(m[2]) // the parser has quoted it
		items = append(items, Item{m[1], name})
	}
	return items
}
