package edge

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// lookup forwards one query. Like the C library, it tries the resolvers in order, for a number of rounds. Unlike it, it
// queries the next resolver while it still waits for the earlier ones, so that a slow resolver is heard and a dead one
// costs little time.
type lookup struct {
	upstream *upstream
	query    *dns.Msg
	network  string
	timeout  time.Duration // per resolver and attempt
	queue    []*resolver   // the attempts that have not started
	probes   []*resolver   // demoted resolvers that get a copy of the query

	results   chan *attempt
	pending   map[*resolver]*attempt // the first unfinished attempt of each resolver
	running   int
	exchanges sync.WaitGroup

	empty   *attempt // a response without records, held back while an earlier resolver may know the name
	failure *dns.Msg // a response that reports a failure
	err     error
}

// attempt is one exchange with a resolver.
type attempt struct {
	resolver *resolver
	sent     time.Time
	response *dns.Msg
	err      error
}

// run returns the response. It calls release when all exchanges have finished, which may be later.
func (l *lookup) run(release func()) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(l.upstream.ctx, min(l.timeout*time.Duration(len(l.queue)), maxForwardTime))
	l.results, l.pending = make(chan *attempt, len(l.queue)), map[*resolver]*attempt{}
	l.err = errors.New("the node has no resolvers")
	defer func() {
		for _, a := range l.pending {
			l.upstream.recordFailure(a.resolver, a.sent)
		}
		// Keep listening for a while, because a late response shows that a resolver is slow rather than dead.
		late := time.AfterFunc(l.timeout, cancel)
		l.upstream.lingering.Go(func() {
			l.exchanges.Wait()
			late.Stop()
			cancel()
			release()
		})
	}()
	for _, res := range l.probes {
		l.exchanges.Go(func() { l.exchange(ctx, &attempt{resolver: res}) })
	}
	// A response without records is returned shortly before a client with the same options would repeat its query.
	patience := time.After(l.timeout * 9 / 10)
	next := time.NewTimer(0)
	defer next.Stop()
	for l.running > 0 || len(l.queue) > 0 {
		select {
		case <-next.C:
			if len(l.queue) > 0 {
				l.start(ctx)
				next.Reset(min(maxHeadStart, l.timeout/2))
			}
		case <-patience:
			patience = nil
		case a := <-l.results:
			if l.finish(a) {
				return a.response, nil
			}
			next.Reset(0)
		}
		if l.settled(patience == nil) {
			break
		}
	}
	switch {
	case l.empty != nil:
		return l.empty.response, nil
	case l.failure != nil:
		return l.failure, nil
	}
	return nil, l.err
}

// start starts the next attempt.
func (l *lookup) start(ctx context.Context) {
	a := &attempt{resolver: l.queue[0], sent: time.Now()}
	l.queue = l.queue[1:]
	l.running++
	if l.pending[a.resolver] == nil {
		l.pending[a.resolver] = a
	}
	l.exchanges.Go(func() {
		l.exchange(ctx, a)
		l.results <- a
	})
}

// finish records the result of an attempt and reports whether its response has records for the client.
func (l *lookup) finish(a *attempt) bool {
	l.running--
	delete(l.pending, a.resolver)
	if a.err != nil {
		l.upstream.recordFailure(a.resolver, a.sent)
		l.err = a.err
		return false
	}
	switch m := a.response; {
	case m.Rcode == dns.RcodeServerFailure, m.Rcode == dns.RcodeRefused, m.Rcode == dns.RcodeNotImplemented:
		l.failure = m
		l.queue = slices.DeleteFunc(l.queue, func(res *resolver) bool { return res == a.resolver })
	case len(m.Answer) > 0 || m.Truncated:
		return true
	default:
		l.empty, l.queue = a, nil
	}
	return false
}

// settled reports whether a response without records is final. An empty response is final at once, unless a resolver
// that was queried earlier has yet to respond.
func (l *lookup) settled(overdue bool) bool {
	if overdue || l.empty == nil {
		return overdue && (l.empty != nil || l.failure != nil)
	}
	for _, a := range l.pending {
		if a.sent.Before(l.empty.sent) {
			return false
		}
	}
	return true
}

// exchange sends the query to the attempt's resolver and stores the result in the attempt.
func (l *lookup) exchange(ctx context.Context, a *attempt) {
	a.err = l.upstream.panics.Do("dns", func() (err error) {
		a.response, err = exchange(ctx, l.network, l.query, net.JoinHostPort(a.resolver.addr, l.upstream.port))
		return err
	})
	if a.err == nil {
		l.upstream.recordResponse(a.resolver)
	}
}

// exchange sends a query with a new ID, so that knowing the client's ID does not help to forge a response.
func exchange(ctx context.Context, network string, r *dns.Msg, server string) (*dns.Msg, error) {
	c := &dns.Client{Net: network, Timeout: maxForwardTime}
	conn, err := c.DialContext(ctx, server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	q := r.Copy()
	q.Id = dns.Id()
	m, _, err := c.ExchangeWithConnContext(ctx, q, conn)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, fmt.Errorf("the query to %s timed out", server)
	case err != nil:
		return nil, err
	case len(m.Question) != 1 || !strings.EqualFold(m.Question[0].Name, q.Question[0].Name) ||
		m.Question[0].Qtype != q.Question[0].Qtype:
		return nil, fmt.Errorf("the response from %s does not match the query", server)
	}
	m.Id, m.Question = r.Id, r.Question
	return m, nil
}
