package cli

import "sort"

// SortedKeys returns the keys of m in ascending order.
func SortedKeys[V any](m map[string]V) []string {
	var keys []string
	for t := range m {
		keys = append(keys, t)
	}
	sort.Strings(keys)
	return keys
}
