package consul

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/drover-io/drover/api"
)

const (
	// tokenTTL is how long a grant is reused. A change to the ACLs ends that earlier, but the expiry of a token does
	// not.
	tokenTTL = 10 * time.Second
	// resolveTimeout limits how long a request waits for the servers to check its token.
	resolveTimeout = 5 * time.Second
	// maxTokens limits both the valid and the invalid tokens that are remembered.
	maxTokens = 4096
	// newTokensPerSecond limits the servers' work for tokens that are not remembered.
	newTokensPerSecond, newTokensBurst = 50, 500
)

var errTooManyTokens = errors.New("this agent is receiving too many unknown tokens; try again")

// grant is what a token may see.
type grant struct {
	namespaces []string // sorted
	masked     []string // those of them whose passwords it may not read
	changes    uint64   // how often they have changed
	aclIndex   uint64
	checked    time.Time
}

// tokenCache remembers the grants of tokens by their hash. Invalid tokens cannot displace those that have been valid.
type tokenCache struct {
	resolve        func(ctx context.Context, token string) (*api.CatalogGrant, error)
	valid, invalid *lru.Cache[string, grant]
	limits         map[bool]*rate.Limiter // by whether the source is trusted
	lookups        singleflight.Group
}

func newTokenCache(resolve func(context.Context, string) (*api.CatalogGrant, error)) *tokenCache {
	c := &tokenCache{resolve: resolve, limits: map[bool]*rate.Limiter{
		true:  rate.NewLimiter(newTokensPerSecond, newTokensBurst),
		false: rate.NewLimiter(newTokensPerSecond, newTokensBurst),
	}}
	c.valid, _ = lru.New[string, grant](maxTokens) // fails only for a size below 1
	c.invalid, _ = lru.New[string, grant](maxTokens)
	return c
}

// grantOf returns the grant of a token, as of aclIndex or later. A remembered grant stays in force while no server
// responds. If the servers are known to be offline, grantOf does not wait for them.
func (c *tokenCache) grantOf(ctx context.Context, token string, aclIndex uint64, trusted, offline bool) (grant, error) {
	if len(token) > api.MaxCatalogToken {
		return grant{}, nil
	}
	sum := sha256.Sum256([]byte(token))
	key := string(sum[:])
	old, known := c.remembered(key)
	switch {
	case known && old.aclIndex == aclIndex && time.Since(old.checked) < tokenTTL, known && offline:
		return old, nil
	case offline:
		return grant{}, api.ErrUnreachable
	case !known && !c.limits[trusted].Allow():
		return grant{}, errTooManyTokens
	}
	g, err, _ := c.lookups.Do(key, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resolveTimeout) // other requests share the call
		defer cancel()
		return c.refresh(ctx, key, token, aclIndex)
	})
	return g.(grant), err
}

func (c *tokenCache) remembered(key string) (grant, bool) {
	if g, known := c.valid.Get(key); known {
		return g, true
	}
	return c.invalid.Get(key)
}

func (c *tokenCache) refresh(ctx context.Context, key, token string, aclIndex uint64) (grant, error) {
	g, known := c.remembered(key)
	res, err := c.resolve(ctx, token)
	if err != nil && !known {
		return grant{}, err
	}
	g.aclIndex, g.checked = aclIndex, time.Now()
	if err == nil {
		if known && !(slices.Equal(g.namespaces, res.Namespaces) && slices.Equal(g.masked, res.Masked)) {
			g.changes++
		}
		g.namespaces, g.masked = res.Namespaces, res.Masked
	}
	if len(g.namespaces) > 0 || c.valid.Contains(key) {
		c.valid.Add(key, g)
		c.invalid.Remove(key)
	} else {
		c.invalid.Add(key, g)
	}
	return g, nil
}
