package acme

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// exampleID is the identifier in RFC 9773, 4.1.
const exampleID = "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE"

func exampleChain(t *testing.T) []byte {
	t.Helper()
	key, _, err := newKey()
	if err != nil {
		t.Fatal(err)
	}
	cert := &x509.Certificate{SerialNumber: big.NewInt(0x87654321),
		AuthorityKeyId: []byte("\x69\x88\x5b\x6b\x87\x46\x40\x41\xe1\xb3\x7b\x84\x7b\xa0\xae\x2c\xde\x01\xc8\xd4")}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// openMockCA returns a session with a CA that passes orders and requests for the example's window to handle.
func openMockCA(t *testing.T, account []byte, offersARI bool, handle http.HandlerFunc) *Session {
	ca := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		base, extension := "http://"+req.Host, ""
		if offersARI {
			extension = fmt.Sprintf(`, "renewalInfo": "%s/ari"`, base)
		}
		w.Header().Set("Replay-Nonce", "nonce")
		w.Header().Set("Location", base+"/account")
		if req.URL.Path == "/order" || req.URL.Path == "/ari/"+exampleID {
			handle(w, req)
			return
		}
		fmt.Fprintf(w, `{"newNonce": "%s/nonce", "newAccount": "%[1]s/account", "newOrder": "%[1]s/order"%s}`, base,
			extension)
	}))
	t.Cleanup(ca.Close)

	s := Authority{Directory: ca.URL}.Open(account)
	t.Cleanup(s.Close)
	return s
}

func TestRenewalInfo(t *testing.T) {
	const window = `{"suggestedWindow": {"start": "2030-01-02T04:00:00Z", "end": "2030-01-0%dT04:00:00Z"}}`
	for name, c := range map[string]struct {
		status                      int
		body                        string
		noARI, hasWindow, temporary bool
	}{
		"valid":       {status: 200, body: fmt.Sprintf(window, 3), hasWindow: true},
		"empty":       {status: 200, body: fmt.Sprintf(window, 2)},
		"no start":    {status: 200, body: `{"suggestedWindow": {"end": "2020-01-02T04:00:00Z"}}`},
		"not JSON":    {status: 200, body: "<html>"},
		"unknown":     {status: 404, body: fmt.Sprintf(window, 3)},
		"overloaded":  {status: 503, temporary: true},
		"not offered": {status: 503, noARI: true},
	} {
		s := openMockCA(t, nil, !c.noARI, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "3600")
			http.Error(w, c.body, c.status)
		})
		info, err := s.RenewalInfo(t.Context(), exampleChain(t))
		wasAsked := info.RetryAfter == time.Hour
		if (err != nil) != c.temporary || info.End.IsZero() == c.hasWindow || wasAsked == c.noARI {
			t.Errorf("%s: got %+v, %v", name, info, err)
		}
	}
}

func TestOrderNamesReplacedCertificate(t *testing.T) {
	key, account, err := newKey()
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		noARI  bool
		status int // for an order that replaces a certificate
		want   []string
	}{
		"accepted":         {status: http.StatusCreated, want: []string{exampleID}},
		"already replaced": {status: http.StatusConflict, want: []string{exampleID, ""}},
		"rate limited":     {status: http.StatusTooManyRequests, want: []string{exampleID}},
		"not offered":      {noARI: true, want: []string{""}},
	} {
		var got []string
		s := openMockCA(t, account, !c.noARI, func(w http.ResponseWriter, req *http.Request) {
			body, _ := io.ReadAll(req.Body)
			jws, err := jose.ParseSignedJSON(string(body), []jose.SignatureAlgorithm{jose.ES256})
			if err == nil {
				body, err = jws.Verify(key.Public())
			}
			var order struct {
				Identifiers []any
				Replaces    string
			}
			if err != nil || json.Unmarshal(body, &order) != nil || len(order.Identifiers) != 1 {
				t.Errorf("%s: got the order %s, %v", name, body, err)
			}

			got = append(got, order.Replaces)
			if order.Replaces == "" {
				c.status = http.StatusCreated
			}
			http.Error(w, "{}", c.status)
		})
		if err := s.register(t.Context()); err != nil {
			t.Fatal(err)
		}

		_, err := s.newOrder(t.Context(), Request{Names: []string{"a.test"}, Replaces: exampleChain(t)})
		if !slices.Equal(got, c.want) || (err != nil) != (c.status == http.StatusTooManyRequests) {
			t.Errorf("%s: the orders replace %q, want %q; error %v", name, got, c.want, err)
		}
	}
}
