package edge

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
)

const (
	// The limits of the timeout and attempts options in resolv.conf(5).
	maxResolverTimeout, maxResolverAttempts = 30 * time.Second, 5
	// maxForwardTime limits the time for a forwarded query regardless of those options.
	maxForwardTime = time.Minute
	// maxHeadStart is how long a resolver has to respond before the next one is queried as well.
	maxHeadStart = 1500 * time.Millisecond
	// A resolver that fails maxFailures times in a row, and responds to nothing for minSilence, is tried last. One
	// failure is not enough, because some domains never get a response, and the next resolver may not know this
	// network's names.
	maxFailures = 3
	minSilence  = 2 * maxHeadStart
	// probeInterval is how often such a resolver gets a copy of a query, to detect its recovery.
	probeInterval = 10 * time.Second
)

// upstream forwards queries to the machine's resolvers. It sends them from the host network, because many resolvers are
// unreachable from a pod.
type upstream struct {
	file      string     // the path of resolv.conf(5)
	port      string     // the resolvers' port
	self      netip.Addr // this server's address, which is never used as a resolver
	limiter   forwardLimiter
	refusals  limit.Refusals
	cache     *cache
	panics    *panics.Recorder
	onProblem func(problem string) // called when the resolvers start failing, and with "" when they recover

	ctx       context.Context // ends all exchanges when canceled
	cancel    context.CancelFunc
	lingering sync.WaitGroup // lookups that have returned and still wait for late responses

	mu        sync.Mutex
	modTime   time.Time // of the file when it was last read
	resolvers []*resolver
	timeout   time.Duration // per resolver and attempt
	attempts  int
	failing   bool
}

// resolver is one of the machine's resolvers. It is guarded by upstream.mu.
type resolver struct {
	addr        string
	failures    int       // consecutive
	silentSince time.Time // when the first of the failed queries was sent
	responded   time.Time // when the last response arrived
	nextProbe   time.Time // zero unless the resolver is tried last
}

func newUpstream(file, port string, self netip.Addr, onProblem func(string)) *upstream {
	ctx, cancel := context.WithCancel(context.Background())
	return &upstream{file: file, port: port, self: self, onProblem: onProblem, cache: newCache(maxCacheEntries),
		panics: panics.NewRecorder(slog.Error), ctx: ctx, cancel: cancel}
}

// close cancels the remaining exchanges and waits for them. No call of forward may be in progress or follow.
func (u *upstream) close() {
	u.cancel()
	u.lingering.Wait()
}

// forward resolves a query from the cache or through the resolvers. It uses TCP if the client did, because such a
// client accepts large responses.
func (u *upstream) forward(r *dns.Msg, from client, tcp bool) (*dns.Msg, error) {
	if err := u.load(); err != nil {
		u.setProblem(err)
		return nil, err
	}
	if m := u.cache.get(r, time.Now()); m != nil {
		return m, nil
	}
	release, err := u.limiter.acquire(from)
	if err != nil {
		u.refusals.Add("DNS queries", from.namespace, "DNS client %s: %v", from.addr, err)
		return nil, err
	}
	m, err := u.newLookup(r, tcp).run(release)
	if err != nil {
		err = fmt.Errorf("this node's resolvers (see %s) did not respond to a query for %s: %w", u.file,
			r.Question[0].Name, err)
		u.setProblem(err)
		return nil, err
	}
	u.setProblem(nil)
	u.cache.put(r, m, time.Now())
	return m, nil
}

// recordResponse records that a resolver has responded, however late.
func (u *upstream) recordResponse(res *resolver) {
	u.mu.Lock()
	defer u.mu.Unlock()
	res.failures, res.responded, res.nextProbe = 0, time.Now(), time.Time{}
}

// recordFailure records that a resolver has not responded in time to a query that was sent at the given time.
func (u *upstream) recordFailure(res *resolver, sent time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if res.responded.After(sent) {
		return // it responds to other queries
	}
	if res.failures == 0 {
		res.silentSince = sent
	}
	res.failures++
	if res.failures >= maxFailures && time.Since(res.silentSince) >= minSilence && res.nextProbe.IsZero() {
		res.nextProbe = time.Now().Add(probeInterval)
	}
}

// newLookup prepares a query to the resolvers, in the order in which to try them.
func (u *upstream) newLookup(r *dns.Msg, tcp bool) *lookup {
	u.mu.Lock()
	defer u.mu.Unlock()
	l := &lookup{upstream: u, query: r.Copy(), network: "udp", timeout: u.timeout}
	if tcp {
		l.network = "tcp"
	}
	var working, demoted []*resolver
	for _, res := range u.resolvers {
		if res.nextProbe.IsZero() {
			working = append(working, res)
			continue
		}
		demoted = append(demoted, res)
		if time.Now().After(res.nextProbe) {
			res.nextProbe = time.Now().Add(probeInterval)
			l.probes = append(l.probes, res)
		}
	}
	l.queue = slices.Repeat(append(working, demoted...), u.attempts)
	return l
}

// load reads the resolvers if the file has changed, and returns an error if there are none.
func (u *upstream) load() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.reload()
}

// reload reads the file again if it has changed. u.mu must be held.
func (u *upstream) reload() error {
	fi, err := os.Stat(u.file)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("this node has no resolvers: %s does not exist", u.file)
	}
	if err != nil {
		return fmt.Errorf("read this node's resolvers: %w", err)
	}
	if !fi.ModTime().Equal(u.modTime) {
		conf, err := dns.ClientConfigFromFile(u.file)
		if err != nil {
			return fmt.Errorf("read this node's resolvers: %w", err)
		}
		u.modTime, u.resolvers = fi.ModTime(), nil
		u.timeout = min(time.Duration(conf.Timeout), maxResolverTimeout/time.Second) * time.Second
		u.attempts = min(conf.Attempts, maxResolverAttempts)
		for _, addr := range conf.Servers {
			if addr != u.self.String() {
				u.resolvers = append(u.resolvers, &resolver{addr: addr})
			}
		}
		u.cache.clear() // the new resolvers may know other names
	}
	if len(u.resolvers) == 0 {
		return fmt.Errorf("this node has no resolvers: %s lists none", u.file)
	}
	return nil
}

// checkConfig reports problems that are visible without sending a query.
func (u *upstream) checkConfig() { u.setProblem(u.load()) }

// setProblem calls onProblem when the resolvers start failing or recover.
func (u *upstream) setProblem(err error) {
	u.mu.Lock()
	changed := u.failing != (err != nil)
	u.failing = err != nil
	u.mu.Unlock()
	switch {
	case changed && err != nil:
		u.onProblem(err.Error())
	case changed:
		u.onProblem("")
	}
}
