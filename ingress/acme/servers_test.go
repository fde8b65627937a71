package acme

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/ownnet"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// TestMain runs the tests without access to any network but their own loopback interface.
func TestMain(m *testing.M) { os.Exit(ownnet.Run(m)) }

const (
	// testSecret is the TSIG secret, the API token and the webhook's password.
	testSecret = "c2VjcmV0IG9mIHRoZSB0ZXN0cw=="
	eabKey     = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	// The primary server accepts updates, and is also the resolver. The secondary has new records only after a delay.
	primary, secondary = "127.0.0.1", "127.0.0.2"
	secondaryDelay     = 600 * time.Millisecond
)

func fixed(secret string) Secret { return func() (string, error) { return secret, nil } }

// zones holds the records of shop.test and challenges.test.
type zones struct {
	mu      sync.Mutex
	records []dns.RR
	created map[dns.RR]time.Time
}

func startZones(t *testing.T) *zones {
	z := &zones{created: map[dns.RR]time.Time{}}
	for _, zone := range []string{"shop.test.", "challenges.test."} {
		z.add(zone + " SOA ns1.shop.test. ops.shop.test. 1 60 60 60 60")
		z.add(zone + " NS ns1.shop.test.")
		z.add(zone + " NS ns2.shop.test.")
	}
	z.add("ns1.shop.test. A " + primary)
	z.add("ns2.shop.test. A " + secondary)
	z.add("_acme-challenge.alias.shop.test. CNAME alias.challenges.test.")
	z.add("_acme-challenge.stale.shop.test. CNAME stale.challenges.test.")
	z.add("_acme-challenge.loop.shop.test. CNAME _acme-challenge.loop.shop.test.")
	z.add("*.balanced.shop.test. CNAME balancer.elsewhere.test.")
	z.add("_acme-challenge.shop.test. TXT unrelated")
	for _, addr := range []string{primary + ":53", secondary + ":53"} {
		udp, err := net.ListenPacket("udp", addr)
		tcp, otherErr := net.Listen("tcp", addr)
		if err := errors.Join(err, otherErr); err != nil {
			t.Fatal(err)
		}
		for _, s := range []*dns.Server{{PacketConn: udp}, {Listener: tcp}} {
			started := make(chan struct{})
			s.Handler, s.TsigSecret = z, map[string]string{"drover.": testSecret}
			s.MsgAcceptFunc = func(dns.Header) dns.MsgAcceptAction { return dns.MsgAccept }
			s.NotifyStartedFunc = func() { close(started) }
			go func() { _ = s.ActivateAndServe() }()
			<-started
			t.Cleanup(func() { _ = s.Shutdown() })
		}
	}
	return z
}

func (z *zones) add(text string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	rr, err := dns.NewRR(text)
	if err != nil {
		panic(err)
	}
	z.records, z.created[rr] = append(z.records, rr), time.Now()
}

func (z *zones) removeTXT(name, value string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.records = slices.DeleteFunc(z.records, func(rr dns.RR) bool {
		txt, ok := rr.(*dns.TXT)
		return ok && txt.Hdr.Name == name && txt.Txt[0] == value
	})
}

// texts returns the values of all TXT records.
func (z *zones) texts() (all []string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	for _, rr := range z.records {
		if txt, ok := rr.(*dns.TXT); ok {
			all = append(all, txt.Txt[0])
		}
	}
	return all
}

// find returns the records that answer a question and are at least minAge old, if they are TXT records.
func (z *zones) find(name string, qtype uint16, minAge time.Duration) (found []dns.RR) {
	z.mu.Lock()
	_, parent, _ := strings.Cut(name, ".")
	owner := "*." + parent
	if slices.ContainsFunc(z.records, func(rr dns.RR) bool { return rr.Header().Name == name }) {
		owner = name
	}
	for _, rr := range z.records {
		h := rr.Header()
		if h.Name == owner && (h.Rrtype == qtype || h.Rrtype == dns.TypeCNAME) &&
			(h.Rrtype != dns.TypeTXT || time.Since(z.created[rr]) >= minAge) {
			found = append(found, dns.Copy(rr))
			found[len(found)-1].Header().Name = name
		}
	}
	z.mu.Unlock()

	// A name with a CNAME record has no others, even if a client has added one.
	if i := slices.IndexFunc(found, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeCNAME }); i >= 0 {
		found = found[i : i+1]
	}
	if len(found) == 1 && found[0].Header().Rrtype == dns.TypeCNAME && qtype == dns.TypeTXT {
		found = append(found, z.find(found[0].(*dns.CNAME).Target, qtype, minAge)...)
	}
	return found
}

// ServeDNS answers queries and applies signed updates.
func (z *zones) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	m, question := new(dns.Msg).SetReply(q), q.Question[0]
	switch {
	case q.Opcode == dns.OpcodeQuery && strings.HasPrefix(w.LocalAddr().String(), secondary):
		m.Answer = z.find(question.Name, question.Qtype, secondaryDelay)
	case q.Opcode == dns.OpcodeQuery:
		m.Answer = z.find(question.Name, question.Qtype, 0)
	case q.IsTsig() == nil || w.TsigStatus() != nil || len(z.find(question.Name, dns.TypeSOA, 0)) == 0:
		m.Rcode = dns.RcodeNotAuth
	default:
		for _, rr := range q.Ns {
			if h := rr.Header(); h.Class == dns.ClassNONE {
				z.removeTXT(h.Name, rr.(*dns.TXT).Txt[0])
			} else {
				z.add(rr.String())
			}
		}
		m.SetTsig("drover.", q.IsTsig().Algorithm, tsigFudge, time.Now().Unix())
	}
	_ = w.WriteMsg(m) // the client reports a missing response
}

// startWebhook starts an endpoint with the protocol of lego's httpreq provider and returns its URL.
func (z *zones) startWebhook(t *testing.T) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var m map[string]string
		err := json.NewDecoder(req.Body).Decode(&m)
		if user, password, _ := req.BasicAuth(); err != nil || user != "drover" || password != testSecret {
			http.Error(w, "bad credentials: "+req.Header.Get("Authorization"), http.StatusUnauthorized)
			return
		}
		if m["token"] != "" && strings.HasPrefix(m["keyAuth"], m["token"]+".") {
			sum := sha256.Sum256([]byte(m["keyAuth"]))
			m["fqdn"], m["value"] = "_acme-challenge."+m["domain"]+".", base64.RawURLEncoding.EncodeToString(sum[:])
		}
		switch req.Method + " " + req.URL.Path {
		case "POST /dns/present":
			z.add(m["fqdn"] + " TXT " + m["value"])
		case "POST /dns/cleanup":
			z.removeTXT(m["fqdn"], m["value"])
		default:
			http.NotFound(w, req)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL + "/dns"
}

// startCloudflare starts a mock of Cloudflare's API and returns its URL. A zone's ID is its name, and a record's ID is
// its name and value.
func (z *zones) startCloudflare(t *testing.T) string {
	type record struct {
		ID      string `json:"id"`
		Type    string `json:"type"`
		Name    string `json:"name"`
		Content string `json:"content"`
	}
	mux := http.NewServeMux()
	handle := func(pattern string, h func(*http.Request) any) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, req *http.Request) {
			if token := req.Header.Get("Authorization"); token != "Bearer "+testSecret {
				w.WriteHeader(http.StatusForbidden)
				fmt.Fprintf(w, `{"errors": [{"code": 9109, "message": "invalid token: %s"}]}`, token)
				return
			}
			_ = json.NewEncoder(w).Encode(map[string]any{"success": true, "result": h(req)})
		})
	}
	handle("GET /v4/zones", func(req *http.Request) any {
		return []record{{ID: req.FormValue("name"), Name: req.FormValue("name")}}
	})
	handle("POST /v4/zones/{zone}/dns_records", func(req *http.Request) any {
		var r record
		_ = json.NewDecoder(req.Body).Decode(&r) // the validation fails without the record
		z.add(r.Name + "." + req.PathValue("zone") + ". TXT " + r.Content)
		return r
	})
	handle("GET /v4/zones/{zone}/dns_records", func(req *http.Request) any {
		var all []record
		name := req.FormValue("name")
		for _, rr := range z.find(name+".", dns.TypeTXT, 0) {
			value := rr.(*dns.TXT).Txt[0]
			all = append(all, record{name + ".," + value, "TXT", name, `"` + value + `"`})
		}
		return all
	})
	handle("DELETE /v4/zones/{zone}/dns_records/{id}", func(req *http.Request) any {
		name, value, _ := strings.Cut(req.PathValue("id"), ",")
		z.removeTXT(name, value)
		return record{ID: req.PathValue("id")}
	})
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s.URL + "/v4"
}

// startPebble starts Let's Encrypt's test CA, which requires external account binding and queries the secondary server.
func startPebble(t *testing.T) Authority {
	tier.Slow(t, "starts Pebble")
	need.Program(t, "pebble")
	public, key, _ := ed25519.GenerateKey(nil) // never fails
	own := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(primary)}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, own, own, public, key)
	der, otherErr := x509.MarshalPKCS8PrivateKey(key)
	dir := t.TempDir()
	write := func(name string, data []byte) error { return os.WriteFile(filepath.Join(dir, name), data, 0o600) }
	if err := errors.Join(err, otherErr,
		write("cert.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})),
		write("key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
		write("config.json", []byte(`{"pebble": {"listenAddress": "127.0.0.1:14000", "certificate": "cert.pem",
			"privateKey": "key.pem", "httpPort": 80, "tlsPort": 443, "externalAccountBindingRequired": true,
			"externalAccountMACKeys": {"kid-1": "`+eabKey+`"}}}`))); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "pebble", "-config", "config.json", "-dnsserver", secondary+":53")
	cmd.Dir, cmd.Env = dir, []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_AUTHZREUSE=0"}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // killed by the context
	if _, err := waitfor.Eventually(t.Context(), time.Minute, 50*time.Millisecond, func(context.Context) error {
		conn, err := net.Dial("tcp", "127.0.0.1:14000")
		if err != nil {
			return err
		}
		return conn.Close()
	}); err != nil {
		t.Fatal(err)
	}
	return Authority{Directory: "https://127.0.0.1:14000/dir", CAFile: filepath.Join(dir, "cert.pem"),
		ExternalAccount: &ExternalAccount{KeyID: "kid-1", HMACKey: fixed(eabKey)}}
}
