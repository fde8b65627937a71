package acme

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/pause"
)

const (
	defaultPropagationTimeout = 2 * time.Minute
	pollInterval              = 2 * time.Second
	// providerTimeout limits the time to create or remove one record.
	providerTimeout = time.Minute
	recordTTL       = 2 * time.Minute
)

// Record is the TXT record of a DNS-01 challenge.
type Record struct {
	Domain  string // the name that is validated, without "*."
	Name    string // fully qualified; the target if _acme-challenge is a CNAME record
	Zone    string // fully qualified; "" if neither the provider nor the propagation check needs it
	KeyAuth string // the key authorization
}

// Value returns the record's text.
func (r Record) Value() string {
	sum := sha256.Sum256([]byte(r.KeyAuth))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// Provider changes the records of a DNS zone. Both methods leave other records with the same name alone.
type Provider interface {
	Create(ctx context.Context, r Record, secret string) error
	// Remove succeeds if the record does not exist.
	Remove(ctx context.Context, r Record, secret string) error
}

// DNS solves DNS-01 challenges. The addresses of servers are host or host:port.
type DNS struct {
	Provider    Provider
	Secret      Secret        // the provider's credential; optional
	Resolvers   []string      // for finding zones and their name servers; empty means those of /etc/resolv.conf
	Nameservers []string      // on which to wait for a record; empty means the zone's authoritative servers
	Delay       time.Duration // between creating a record and checking it
	Timeout     time.Duration // for the check; 0 means two minutes
	SkipCheck   bool          // rely on Delay
}

// maxWait returns how long the records of an order may take to appear. d may be nil.
func (d *DNS) maxWait() time.Duration {
	if d == nil {
		return 0
	}
	return 2*providerTimeout + d.Delay + cmp.Or(d.Timeout, defaultPropagationTimeout)
}

// Remove removes a record that an order has created.
func (d *DNS) Remove(ctx context.Context, r Record) error {
	if d.Provider == nil {
		return errors.New("no DNS provider is configured")
	}
	return d.change(ctx, r, d.Provider.Remove)
}

// change calls a method of the provider, and removes the credential from its error.
func (d *DNS) change(ctx context.Context, r Record, method func(context.Context, Record, string) error) (err error) {
	var secret string
	if d.Secret != nil {
		if secret, err = d.Secret(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, providerTimeout)
	defer cancel()
	err = method(ctx, r, secret)
	if err != nil && secret != "" {
		return errors.New(strings.ReplaceAll(err.Error(), secret, "[redacted]"))
	}
	return err
}

// locate returns the record for a challenge.
func (d *DNS) locate(ctx context.Context, domain, keyAuth string) (Record, error) {
	r := Record{Domain: domain, KeyAuth: keyAuth}
	resolver, err := newResolver(d.Resolvers)
	if err != nil {
		return r, err
	}
	if r.Name, err = resolver.followCNAME(ctx, dns.Fqdn("_acme-challenge."+domain)); err != nil {
		return r, err
	}
	if _, isWebhook := d.Provider.(Webhook); isWebhook && (d.SkipCheck || len(d.Nameservers) > 0) {
		return r, nil // nothing needs the zone
	}
	r.Zone, err = resolver.zoneOf(ctx, r.Name)
	return r, err
}

// publish creates records and waits until they have propagated.
func (d *DNS) publish(ctx context.Context, records []Record) error {
	for _, r := range records {
		if err := d.change(ctx, r, d.Provider.Create); err != nil {
			where := r.Name
			if r.Zone != "" {
				where += " in zone " + r.Zone
			}
			return fmt.Errorf("create the TXT record %s: %w", where, err)
		}
	}
	if err := pause.For(ctx, d.Delay); err != nil || d.SkipCheck {
		return err
	}
	timeout := cmp.Or(d.Timeout, defaultPropagationTimeout)
	deadline := time.Now().Add(timeout)
	for len(records) > 0 {
		err := d.check(ctx, records[0])
		switch {
		case err == nil:
			records = records[1:]
		case time.Now().After(deadline):
			return fmt.Errorf("the TXT record %s did not appear within ingress.acme.dns.propagation_timeout (%s): %w",
				records[0].Name, timeout, err)
		case pause.For(ctx, min(pollInterval, timeout/4)) != nil:
			return err
		}
	}
	return nil
}

// check returns an error unless every name server has the record.
func (d *DNS) check(ctx context.Context, r Record) error {
	var servers [][]string // the addresses of each
	for _, addr := range d.Nameservers {
		servers = append(servers, []string{withPort(addr)})
	}
	if len(servers) == 0 {
		resolver, err := newResolver(d.Resolvers)
		if err != nil {
			return err
		}
		if servers, err = resolver.nameservers(ctx, r.Zone); err != nil {
			return err
		}
	}
	for _, addrs := range servers {
		m, err := resolver(addrs).query(ctx, r.Name, dns.TypeTXT)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(answers[*dns.TXT](m, r.Name), func(txt *dns.TXT) bool {
			return strings.Join(txt.Txt, "") == r.Value()
		}) {
			return fmt.Errorf("name server %s does not have it", addrs[0])
		}
	}
	return nil
}
