package redact

import (
	"slices"
	"strings"
	"sync"
)

// Marker replaces a secret.
const Marker = "[redacted]"

const (
	// minLength is the minimum length of a secret. Shorter values are usually ports or flags.
	minLength = 6
	// minFragment is the minimum length of a prefix or suffix of a secret that is hidden wherever it appears.
	minFragment = 12
	// minCut is the minimum length of a prefix or suffix that is hidden at the edge of a possibly truncated text.
	minCut = 3
	// longText is the minimum length of a text that is treated as possibly truncated.
	longText = 256
	// maxText limits the work done by Hide, which truncates longer texts.
	maxText = 16 << 10
	// maxBytes is the maximum size of a Set. The oldest secrets are evicted first.
	maxBytes = 8 << 20
	// overhead is the size charged for each entry in addition to its length.
	overhead = 16
)

// Set is a set of secrets. The zero value is empty. It is safe for concurrent use.
type Set struct {
	mu    sync.Mutex
	texts []string // oldest first
	known map[string]bool
	size  int

	starts, ends index // prefix and suffix indexes, built on demand
}

// Add adds secrets and reports whether any was new.
func (s *Set) Add(secrets ...string) (added bool) {
	for _, secret := range secrets {
		added = s.Restore(forms(secret)) || added
	}
	return added
}

// Texts returns the contents of the set, for Restore.
func (s *Set) Texts() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.texts)
}

// Restore adds the result of Texts, without deriving further forms, and reports whether any entry was new.
func (s *Set) Restore(texts []string) (added bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known = map[string]bool{}
	}
	for _, text := range texts {
		if !s.known[text] {
			s.known[text] = true
			s.texts = append(s.texts, text)
			s.size = s.size + overhead + len(text)
			s.starts = nil
			s.ends = nil
			added = true
		}
	}
	for s.size > maxBytes {
		delete(s.known, s.texts[0])
		s.size -= overhead + len(s.texts[0])
		s.texts = s.texts[1:]
	}
	return added
}

// Hide replaces the secrets in text with Marker, ignoring ASCII case.
func (s *Set) Hide(text string) string {
	starts, ends := s.indexes()
	if len(starts) == 0 {
		return text
	}
	if len(text) > maxText {
		text = strings.ToValidUTF8(text[:maxText], "")
	}
	// A truncated text may be marked with an ellipsis, at its start or at its end.
	from := len(text) - len(strings.TrimLeft(text, "… \n"))
	to := len(strings.TrimRight(text, "… \n"))
	if from >= to {
		return text
	}
	hidden, folded := make([]bool, len(text)), fold(text)
	starts.mark(folded, to, hidden)
	slices.Reverse(hidden)
	ends.mark(reverse(folded), len(text)-from, hidden)
	slices.Reverse(hidden)
	var b strings.Builder
	for i := range len(text) {
		switch {
		case !hidden[i]:
			b.WriteByte(text[i])
		case i == 0 || !hidden[i-1]:
			b.WriteString(Marker)
		}
	}
	return strings.ToValidUTF8(b.String(), "\uFFFD")
}

func (s *Set) indexes() (starts, ends index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.starts == nil {
		for _, text := range s.texts {
			folded := fold(text)
			s.starts = append(s.starts, folded)
			s.ends = append(s.ends, reverse(folded))
		}
		slices.Sort(s.starts)
		slices.Sort(s.ends)
	}
	return s.starts, s.ends
}

// index is a sorted list of secrets.
type index []string

// mark sets hidden for the bytes of text that are a secret or a prefix of one. The text may be truncated at end.
func (x index) mark(text string, end int, hidden []bool) {
	marked := 0
	for i := range len(text) {
		n := x.longestPrefix(text[i:])
		truncated := len(text) >= longText && i+n >= end && end-i >= minCut
		for n > 0 && n < minFragment && !truncated && !x.has(text[i:i+n]) {
			n--
		}
		for marked = max(marked, i); marked < i+n; marked++ {
			hidden[marked] = true
		}
	}
}

func (x index) has(text string) bool {
	_, found := slices.BinarySearch(x, text)
	return found
}

// longestPrefix returns the length of the longest prefix that text shares with a secret.
func (x index) longestPrefix(text string) (longest int) {
	i, _ := slices.BinarySearch(x, text)
	for _, neighbor := range x[max(0, i-1):min(len(x), i+1)] {
		n := 0
		for n < len(text) && n < len(neighbor) && text[n] == neighbor[n] {
			n++
		}
		longest = max(longest, n)
	}
	return longest
}

// fold converts ASCII letters to lower case, preserving all byte offsets.
func fold(text string) string {
	b := []byte(text)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c - 'A' + 'a'
		}
	}
	return string(b)
}

func reverse(text string) string {
	b := []byte(text)
	slices.Reverse(b)
	return string(b)
}
