package overload

import (
	"fmt"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/drover-io/drover/internal/keylock"
)

// Cache holds the most recently used values by key. It is safe for concurrent use. Values are shared between callers,
// who must not modify them.
type Cache[K comparable, V any] struct {
	entries  *lru.Cache[K, entry[V]]
	building keylock.Set
}

type entry[V any] struct {
	value   V
	expires time.Time
}

// CachePolicy specifies how Get builds a value and when it reuses one.
type CachePolicy[V any] struct {
	// Build computes the value.
	Build func() (V, error)
	// Valid reports whether a cached value may be returned. expired is true once the value's lifetime has passed.
	Valid func(v V, expired bool) bool
	// Lifetime returns the lifetime of a new value, given the time that Build took. If it is nil, values never expire.
	Lifetime func(buildTime time.Duration) time.Duration
	// Admit reports whether a new value is stored. If it is nil, every value is stored.
	Admit func(v V) bool
	// Coalesce makes concurrent callers with the same key wait for one Build instead of each running their own.
	Coalesce bool
}

// NewCache returns a cache that holds at most size values, and at least one.
func NewCache[K comparable, V any](size int) *Cache[K, V] {
	entries, _ := lru.New[K, entry[V]](max(size, 1)) // fails only for sizes below 1
	return &Cache[K, V]{entries: entries}
}

// Get returns the cached value for key if it is valid. Otherwise it builds and stores a new value. Errors are not
// cached.
func (c *Cache[K, V]) Get(key K, p CachePolicy[V]) (V, error) {
	if v, ok := c.lookup(key, p); ok {
		return v, nil
	}
	if p.Coalesce {
		unlock := c.building.Lock(fmt.Sprint(key))
		defer unlock()
		if v, ok := c.lookup(key, p); ok { // another caller built it in the meantime
			return v, nil
		}
	}
	start := time.Now()
	v, err := p.Build()
	if err != nil || p.Admit != nil && !p.Admit(v) {
		c.entries.Remove(key)
		return v, err
	}
	e := entry[V]{value: v}
	if p.Lifetime != nil {
		e.expires = time.Now().Add(p.Lifetime(time.Since(start)))
	}
	c.entries.Add(key, e)
	return v, nil
}

// Peek returns the value stored for key, whether or not it is valid, without marking it as recently used.
func (c *Cache[K, V]) Peek(key K) (V, bool) {
	e, ok := c.entries.Peek(key)
	return e.value, ok
}

func (c *Cache[K, V]) lookup(key K, p CachePolicy[V]) (V, bool) {
	e, ok := c.entries.Get(key)
	expired := !e.expires.IsZero() && !time.Now().Before(e.expires)
	return e.value, ok && p.Valid(e.value, expired)
}
