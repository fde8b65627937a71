package edge

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	// patience is how long outside names may take: programs ask again after 5 s.
	patience = 4500 * time.Millisecond
	maxTry   = 2 * time.Second
	// A resolver that was silent so many times in a row is asked last for a while. Once proves nothing: nobody answers
	// for some domains, and the next resolver may not know this network's names.
	maxSilent  = 3
	askedLater = 10 * time.Second
)

// upstream asks the machine's own resolvers, from the machine's own network: many are not to be reached from a pod.
type upstream struct {
	file    string     // resolv.conf(5)
	port    string     // of the resolvers
	own     netip.Addr // never asked: it is this server
	waiting forwarding
	cache   *cache
	told    func(trouble string) // hears when the resolvers stop answering, and "" when they answer again

	mu        sync.Mutex
	stamp     time.Time // of the file as it was read
	resolvers []*resolver
	trouble   bool
}

// resolver is one of the machine's. upstream.mu guards it.
type resolver struct {
	addr   string
	silent int // times in a row
	later  time.Time
}

func newUpstream(file, port string, own netip.Addr, told func(string)) *upstream {
	return &upstream{file: file, port: port, own: own, told: told, cache: newCache(maxCached)}
}

// ask has a question answered, over TCP if it came that way: then the asker takes long answers.
func (u *upstream) ask(r *dns.Msg, from client, tcp bool) (*dns.Msg, error) {
	resolvers, err := u.order()
	if err != nil {
		u.note(err)
		return nil, err
	}
	if m := u.cache.get(r, time.Now()); m != nil {
		return m, nil
	}
	release, err := u.waiting.acquire(from)
	if err != nil {
		return nil, err
	}
	defer release()
	m, err := u.try(r, resolvers, tcp)
	if err != nil {
		err = fmt.Errorf("this node's resolvers, see %s, do not answer for %s: %w", u.file, r.Question[0].Name, err)
		u.note(err)
		return nil, err
	}
	u.note(nil)
	u.cache.put(r, m, time.Now())
	return m, nil
}

// try asks one resolver after the other, twice, as the C library does: the next one only when one cannot say.
func (u *upstream) try(r *dns.Msg, resolvers []*resolver, tcp bool) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	c := &dns.Client{Net: "udp", Timeout: min(maxTry, patience/time.Duration(2*len(resolvers)))}
	if tcp {
		c.Net = "tcp"
	}
	var unable *dns.Msg
	var last error
	for range 2 {
		for _, to := range resolvers {
			m, err := exchange(ctx, c, r, net.JoinHostPort(to.addr, u.port))
			u.heard(to, err == nil)
			if err != nil {
				last = err
				continue
			}
			switch m.Rcode {
			case dns.RcodeServerFailure, dns.RcodeRefused, dns.RcodeNotImplemented:
				unable = m
			default:
				return m, nil
			}
		}
		if unable != nil {
			return unable, nil
		}
	}
	return nil, last
}

// exchange asks under an ID of its own, so that nobody who knows the asker's can answer.
func exchange(ctx context.Context, c *dns.Client, r *dns.Msg, server string) (*dns.Msg, error) {
	q := r.Copy()
	q.Id = dns.Id()
	m, _, err := c.ExchangeContext(ctx, q, server)
	if err != nil {
		return nil, err
	}
	if len(m.Question) != 1 || !strings.EqualFold(m.Question[0].Name, q.Question[0].Name) ||
		m.Question[0].Qtype != q.Question[0].Qtype {
		return nil, fmt.Errorf("%s answered another question", server)
	}
	m.Id, m.Question = r.Id, r.Question
	return m, nil
}

// heard notes whether a resolver has answered.
func (u *upstream) heard(from *resolver, answered bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if answered {
		from.silent = 0
	} else if from.silent++; from.silent >= maxSilent {
		from.later = time.Now().Add(askedLater)
	}
}

// order are the resolvers in the order in which to ask them.
func (u *upstream) order() (order []*resolver, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.read(); err != nil {
		return nil, err
	}
	var later []*resolver
	for _, r := range u.resolvers {
		if r.silent >= maxSilent && time.Now().Before(r.later) {
			later = append(later, r)
		} else {
			order = append(order, r)
		}
	}
	return append(order, later...), nil
}

// read reads the file again when it has changed. u.mu is held.
func (u *upstream) read() error {
	fi, err := os.Stat(u.file)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("this node has no resolvers: there is no %s", u.file)
	}
	if err != nil {
		return fmt.Errorf("read this node's resolvers: %w", err)
	}
	if !fi.ModTime().Equal(u.stamp) {
		conf, err := dns.ClientConfigFromFile(u.file)
		if err != nil {
			return fmt.Errorf("read this node's resolvers: %w", err)
		}
		u.stamp, u.resolvers = fi.ModTime(), nil
		for _, addr := range conf.Servers {
			if addr != u.own.String() {
				u.resolvers = append(u.resolvers, &resolver{addr: addr})
			}
		}
		u.cache.clear() // another network may have other names
	}
	if len(u.resolvers) == 0 {
		return fmt.Errorf("this node has no resolvers: %s names none", u.file)
	}
	return nil
}

// look tells of trouble that can be seen without a question.
func (u *upstream) look() {
	_, err := u.order()
	u.note(err)
}

// note tells of trouble that begins or ends.
func (u *upstream) note(err error) {
	u.mu.Lock()
	changed := u.trouble != (err != nil)
	u.trouble = err != nil
	u.mu.Unlock()
	switch {
	case changed && err != nil:
		u.told(err.Error())
	case changed:
		u.told("")
	}
}
