package wording

import "strings"

// Matches returns the items that a user means by word: those with that ID, or else those with that name, or else those
// whose ID starts with it. More than one result means that word is ambiguous.
func Matches[T any](word string, items []T, identify func(T) (id, name string)) []T {
	var named, prefixed []T
	for _, item := range items {
		switch id, name := identify(item); {
		case id == word:
			return []T{item}
		case name == word:
			named = append(named, item)
		case strings.HasPrefix(id, word):
			prefixed = append(prefixed, item)
		}
	}

	if len(named) > 0 {
		return named
	}
	return prefixed
}
