package acme

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func newAccount(t *testing.T) []byte {
	t.Helper()
	key, _, err := NewAccount()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func solver(p Provider, secret string) *DNS {
	return &DNS{Provider: p, Secret: fixed(secret), Resolvers: []string{primary}}
}

// obtain orders a certificate and removes the records of its challenges, which it returns.
func obtain(t *testing.T, s *Session, d *DNS, names ...string) (records []Record, err error) {
	t.Helper()
	defer s.Close()
	issued, err := s.Obtain(t.Context(), Request{Names: names, DNS: d, Track: func(_ context.Context,
		r []Record) error {
		records = r
		return nil
	}})
	for _, r := range records {
		if removeErr := d.Remove(t.Context(), r); removeErr != nil && err == nil {
			t.Errorf("remove %s: %v", r.Name, removeErr)
		}
	}
	if err == nil && !slices.Equal(slices.Sorted(slices.Values(issued.Leaf.DNSNames)), names) {
		t.Errorf("the certificate is for %q, want %q", issued.Leaf.DNSNames, names)
	}
	return records, err
}

func TestDNSChallenges(t *testing.T) {
	z, ca := startZones(t), startPebble(t)
	updates, webhook := RFC2136{Server: primary, Key: "Drover"}, z.startWebhook(t)
	wantClean := func(t *testing.T) {
		t.Helper()
		if got := z.texts(); !slices.Equal(got, []string{"unrelated"}) {
			t.Errorf("the zones have the TXT records %q", got)
		}
	}
	for name, p := range map[string]Provider{
		"rfc2136": updates, "cloudflare": Cloudflare{URL: z.startCloudflare(t)},
		"webhook": Webhook{URL: webhook, Username: "drover"},
		"raw":     Webhook{URL: webhook, Username: "drover", Raw: true},
	} {
		t.Run(name, func(t *testing.T) {
			records, err := obtain(t, ca.Open(newAccount(t)), solver(p, testSecret), "*.shop.test", "shop.test")
			if err != nil || len(records) != 2 {
				t.Errorf("%v, with the records %v", err, records)
			}
			const wrong = "d3Jvbmcgc2VjcmV0"
			_, err = obtain(t, ca.Open(newAccount(t)), solver(p, wrong), "shop.test")
			failure, ok := errors.AsType[*Error](err)
			if !ok || failure.Validated ||
				!strings.Contains(err.Error(), "create the TXT record _acme-challenge.shop") ||
				strings.Contains(err.Error(), wrong) ||
				strings.Contains(err.Error(), base64.StdEncoding.EncodeToString([]byte("drover:"+wrong))) {
				t.Errorf("with a wrong secret: %v", err)
			}
			wantClean(t)
		})
	}
	t.Run("zones", func(t *testing.T) {
		for name, want := range map[string]string{
			"a.b.shop.test":        "_acme-challenge.a.b.shop.test. in shop.test.",
			"alias.shop.test":      "alias.challenges.test. in challenges.test.",
			"*.balanced.shop.test": "_acme-challenge.balanced.shop.test. in shop.test.",
		} {
			records, err := obtain(t, ca.Open(newAccount(t)), solver(updates, testSecret), name)
			if err != nil || records[0].Name+" in "+records[0].Zone != want {
				t.Errorf("%s: %v, with the records %v", name, err, records)
			}
		}
		wantClean(t)
	})
	t.Run("webhook without a zone", func(t *testing.T) {
		for _, d := range []*DNS{{SkipCheck: true}, {Nameservers: []string{primary}}} {
			d.Provider, d.Resolvers = Webhook{URL: webhook}, []string{primary}
			if r, err := d.locate(t.Context(), "elsewhere.test", ""); err != nil ||
				r.Name != "_acme-challenge.elsewhere.test." {
				t.Errorf("got %v, %v", r, err)
			}
		}
	})
	t.Run("failures", func(t *testing.T) {
		stale := solver(Webhook{URL: webhook, Username: "drover", Raw: true}, testSecret) // ignores the CNAME record
		stale.Timeout = 100 * time.Millisecond
		unchecked := *stale
		unchecked.SkipCheck = true
		for _, c := range []struct {
			d          *DNS
			name, want string
			validated  bool
		}{
			{stale, "stale.shop.test", "did not appear within", false},
			{&unchecked, "stale.shop.test", "the CA responded", true},
			{stale, "loop.shop.test", "form a loop", false},
			{stale, "elsewhere.test", "no zone contains", false},
		} {
			_, err := obtain(t, ca.Open(newAccount(t)), c.d, c.name)
			if failure, ok := errors.AsType[*Error](err); !ok || failure.Validated != c.validated ||
				!strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got %v, want %q", c.name, err, c.want)
			}
		}
		wantClean(t)
	})
	t.Run("external account", func(t *testing.T) {
		account, without, wrong := newAccount(t), ca, ca
		without.ExternalAccount, wrong.ExternalAccount = nil, &ExternalAccount{"kid-1", fixed("d3Jvbmc" + eabKey[7:])}
		for i, c := range []struct {
			ca   Authority
			want string
		}{{without, "set ingress.acme.eab"}, {wrong, "register with"}, {ca, ""}, {without, ""}} {
			_, err := obtain(t, c.ca.Open(account), solver(updates, testSecret), "shop.test")
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("order %d: got %v, want %q", i, err, c.want)
			}
		}
	})
}
