package wording

import (
	"slices"
	"strings"
)

// maxName is the length of the longest name that gets a suggestion. It limits the work that a client can cause.
const maxName = 128

// Nearest returns the element of names that is closest to given, ignoring case, or "" if none is close. A name is close
// if the edit distance is at most a third of the length of given, clamped to between 1 and 3. Ties go to the first
// name.
func Nearest(given string, names []string) string {
	if len(given) > maxName {
		return ""
	}
	best, limit := "", 1+min(3, max(1, len(given)/3))
	for _, n := range names {
		if d := distance(strings.ToLower(given), strings.ToLower(n), limit); d < limit {
			best, limit = n, d
		}
	}
	return best
}

// distance returns the number of insertions, deletions, substitutions and adjacent transpositions that turn a into b.
// It returns early once the distance is known to be at least limit.
func distance(a, b string, limit int) int {
	if abs(len(a)-len(b)) >= limit {
		return limit
	}
	prev2 := make([]int, len(b)+1)
	prev := make([]int, len(b)+1)
	cur := make([]int, len(b)+1)
	for j := range prev {
		prev[j] = j
	}
	for i := 1; i <= len(a); i++ {
		cur[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			cur[j] = min(prev[j]+1, cur[j-1]+1, prev[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				cur[j] = min(cur[j], prev2[j-2]+1)
			}
		}
		if slices.Min(cur) >= limit {
			return limit
		}
		prev2, prev, cur = prev, cur, prev2
	}
	return prev[len(b)]
}

func abs(n int) int {
	if n < 0 {
		return -n
	}
	return n
}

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
