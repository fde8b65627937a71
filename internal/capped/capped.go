package capped

import (
	"strings"
	"sync"
)

// Buffer keeps the first or the last bytes that are written to it. It is safe for concurrent use.
type Buffer struct {
	limit int
	tail  bool

	mu        sync.Mutex
	data      []byte
	truncated bool
}

// Head returns a Buffer that keeps the first limit bytes.
func Head(limit int) *Buffer { return &Buffer{limit: limit} }

// Tail returns a Buffer that keeps the last limit bytes.
func Tail(limit int) *Buffer { return &Buffer{limit: limit, tail: true} }

// Write stores as much of p as the limit allows. It always returns len(p) and a nil error.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.truncated = b.truncated || len(b.data)+len(p) > b.limit
	if b.tail {
		b.data = append(b.data, p[max(0, len(p)-b.limit):]...)
		b.data = b.data[max(0, len(b.data)-b.limit):]
	} else {
		b.data = append(b.data, p[:min(len(p), b.limit-len(b.data))]...)
	}
	return len(p), nil
}

// Bytes returns the retained bytes. The caller must not modify them.
func (b *Buffer) Bytes() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.data[:len(b.data):len(b.data)]
}

// String returns the retained bytes as a string.
func (b *Buffer) String() string { return string(b.Bytes()) }

// Truncated reports whether any bytes were discarded.
func (b *Buffer) Truncated() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.truncated
}

// Text returns at most the first limit bytes of text, as valid UTF-8.
func Text(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}
