package state

import (
	"maps"
	"slices"
	"unicode/utf8"
)

// This file has the helpers for strings, slices and maps that belong to no subject.

// truncate shortens s to at most n bytes without splitting a character.
func truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// lastOf returns the last n elements of s, or s.
func lastOf[E any](s []E, n int) []E {
	if len(s) > n {
		return s[len(s)-n:]
	}
	return s
}

// without returns a copy of list without the given elements, or nil if none remain.
func without(list []string, exclude ...string) (out []string) {
	for _, s := range list {
		if !slices.Contains(exclude, s) {
			out = append(out, s)
		}
	}
	return out
}

func sortedKeys[V any](m map[string]V) []string {
	if len(m) == 0 {
		return nil // fast path: most maps are empty
	}
	keys := slices.AppendSeq(make([]string, 0, len(m)), maps.Keys(m))
	slices.Sort(keys)
	return keys
}

// sortedSet returns a sorted copy of list without duplicates, or nil if list is empty.
func sortedSet(list []string) []string {
	out := slices.Clone(list)
	slices.Sort(out)
	out = slices.Compact(out)
	if len(out) == 0 {
		return nil
	}
	return out
}

func inSorted(names []string, name string) bool {
	_, found := slices.BinarySearch(names, name)
	return found
}
