package acme

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/miekg/dns"
)

// tsigFudge is the clock difference, in seconds, that a signature tolerates.
const tsigFudge = 300

// RFC2136 is a Provider that sends dynamic updates to a name server. Its secret is that of the TSIG key, in base64.
type RFC2136 struct {
	Server    string // host or host:port
	Key       string // name of the TSIG key; "" sends unsigned updates
	Algorithm string // "" means hmac-sha256
}

// Create implements Provider.
func (p RFC2136) Create(ctx context.Context, r Record, secret string) error {
	return p.update(ctx, r, secret, (*dns.Msg).Insert)
}

// Remove implements Provider.
func (p RFC2136) Remove(ctx context.Context, r Record, secret string) error {
	return p.update(ctx, r, secret, (*dns.Msg).Remove)
}

func (p RFC2136) update(ctx context.Context, r Record, secret string, change func(*dns.Msg, []dns.RR)) error {
	q := new(dns.Msg).SetUpdate(r.Zone)
	change(q, []dns.RR{&dns.TXT{Txt: []string{r.Value()},
		Hdr: dns.RR_Header{Name: r.Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: uint32(recordTTL.Seconds())}}})
	var c dns.Client
	if p.Key != "" {
		if _, err := base64.StdEncoding.DecodeString(secret); err != nil {
			return errors.New("the TSIG secret is not in base64; store only the value of the key's secret")
		}
		key := dns.CanonicalName(p.Key)
		c.TsigSecret = map[string]string{key: secret}
		q.SetTsig(key, dns.CanonicalName(cmp.Or(p.Algorithm, dns.HmacSHA256)), tsigFudge, time.Now().Unix())
	}
	m, err := exchange(ctx, c, q, withPort(p.Server))
	if m == nil || m.Rcode == dns.RcodeSuccess {
		return err
	}
	status := dns.RcodeToString[m.Rcode]
	if tsig := m.IsTsig(); tsig != nil && tsig.Error != 0 {
		status += " (" + dns.RcodeToString[int(tsig.Error)] + ")"
	}
	return fmt.Errorf("%s responded with %s; check the TSIG key, and that it may update this zone", p.Server, status)
}
