package capped

import "sync"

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

// Write accepts all of p and keeps what fits.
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

// Bytes returns what was kept. The caller must not change it.
func (b *Buffer) Bytes() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.data[:len(b.data):len(b.data)]
}

// String returns what was kept.
func (b *Buffer) String() string { return string(b.Bytes()) }

// Truncated reports whether more was written than was kept.
func (b *Buffer) Truncated() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.truncated
}
