package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/acme"
)

// LetsEncrypt is the directory of the authority that is asked unless somebody names another.
const LetsEncrypt = acme.LetsEncryptURL

// Authority is where to order.
type Authority struct {
	Directory string // URL
	Email     string // of whom it may write to; "" for nobody
	CAFile    string // PEM by which its own HTTPS is believed; "" for the machine's
}

// Issued is a certificate with its key.
type Issued struct {
	Chain, Key []byte // PEM
	Leaf       *x509.Certificate
}

// NewAccount makes the key of an account, in DER, and its thumbprint.
func NewAccount() (key []byte, thumbprint string, err error) {
	private, key, err := newKey()
	if err != nil {
		return nil, "", err
	}
	thumbprint, err = acme.JWKThumbprint(private.Public())
	return key, thumbprint, err
}

func newKey() (*ecdsa.PrivateKey, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("make a key: %w", err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	return key, der, err
}

// Session is an account at an authority, for some orders at a time.
type Session struct {
	Authority
	account []byte
	once    sync.Once
	c       *acme.Client
	err     error
}

// Open asks nobody yet: the first order registers the account, and agrees to the authority's terms.
func (a Authority) Open(account []byte) *Session { return &Session{Authority: a, account: account} }

// Close ends the connections, once all orders have ended.
func (s *Session) Close() {
	if s.c != nil {
		s.c.HTTPClient.CloseIdleConnections()
	}
}

func (s *Session) register(ctx context.Context) {
	if s.c, s.err = s.client(s.account); s.err != nil {
		return
	}
	who := &acme.Account{}
	if s.Email != "" {
		who.Contact = []string{"mailto:" + s.Email}
	}
	if _, err := s.c.Register(ctx, who, acme.AcceptTOS); err != nil && !errors.Is(err, acme.ErrAccountAlreadyExists) {
		s.err = fmt.Errorf("register with %s: %w", s.Directory, plain(err))
	}
}

// Order gets a certificate.
func (s *Session) Order(ctx context.Context, host string) (*Issued, error) {
	if s.Directory == LetsEncrypt && !public(host) {
		return nil, fmt.Errorf("%s is not a public name, so Let's Encrypt is not asked; name your own "+
			"authority in the servers' configuration: ingress { acme { directory } }", host)
	}
	s.once.Do(func() { s.register(ctx) })
	if s.err != nil {
		return nil, s.err
	}
	order, err := s.c.AuthorizeOrder(ctx, acme.DomainIDs(host))
	if err != nil {
		return nil, fmt.Errorf("order from %s: %w", s.Directory, plain(err))
	}
	for _, url := range order.AuthzURLs {
		if err := prove(ctx, s.c, url); err != nil {
			return nil, fmt.Errorf("show that http://%s leads to this cluster: %w", host, plain(err))
		}
	}
	issued, err := collect(ctx, s.c, order, host)
	if err != nil {
		return nil, fmt.Errorf("fetch the certificate from %s: %w", s.Directory, plain(err))
	}
	return issued, nil
}

// public reports whether somebody can have a name on the internet.
func public(host string) bool {
	reserved := strings.Fields(`test example invalid localhost local internal lan home.arpa consul nomad
		example.com example.net example.org`)
	return strings.Contains(host, ".") &&
		!slices.ContainsFunc(reserved, func(end string) bool { return strings.HasSuffix("."+host, "."+end) })
}

func (a Authority) client(account []byte) (*acme.Client, error) {
	key, err := x509.ParseECPrivateKey(account)
	if err != nil {
		return nil, fmt.Errorf("read the account's key: %w", err)
	}
	how := &tls.Config{MinVersion: tls.VersionTLS12}
	if a.CAFile != "" {
		text, err := os.ReadFile(a.CAFile)
		if err != nil {
			return nil, fmt.Errorf("ingress.acme.ca_file: %w", err)
		}
		if how.RootCAs = x509.NewCertPool(); !how.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("ingress.acme.ca_file: %s has no certificate in PEM", a.CAFile)
		}
	}
	return &acme.Client{
		Key: key, DirectoryURL: a.Directory, UserAgent: "drover", RetryBackoff: again,
		HTTPClient: &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: how}},
	}, nil
}

// again repeats a request a few times, as a stale nonce needs it. A rate limit is for people to hear of.
func again(tries int, _ *http.Request, res *http.Response) time.Duration {
	if tries > 5 || res.StatusCode == http.StatusTooManyRequests {
		return -1
	}
	return time.Duration(tries) * 200 * time.Millisecond
}

// prove has the authority ask the host.
func prove(ctx context.Context, c *acme.Client, url string) error {
	z, err := c.GetAuthorization(ctx, url)
	if err != nil || z.Status == acme.StatusValid {
		return err
	}
	i := slices.IndexFunc(z.Challenges, func(c *acme.Challenge) bool { return c.Type == "http-01" })
	if i < 0 {
		return errors.New("the authority offers no challenge by HTTP")
	}
	if z.Challenges[i].Status == acme.StatusPending { // else a leader before this one has asked for it
		if _, err := c.Accept(ctx, z.Challenges[i]); err != nil {
			return err
		}
	}
	_, err = c.WaitAuthorization(ctx, url)
	return err
}

// collect has a new key signed.
func collect(ctx context.Context, c *acme.Client, order *acme.Order, host string) (*Issued, error) {
	key, der, err := newKey()
	if err != nil {
		return nil, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{host}}, key)
	if err != nil {
		return nil, err
	}
	if _, err := c.WaitOrder(ctx, order.URI); err != nil {
		return nil, err
	}
	chain, _, err := c.CreateOrderCert(ctx, order.FinalizeURL, request, true)
	if err != nil { // the library cannot wait where the answer does not name the order again, which it need not
		if done, bad := c.WaitOrder(ctx, order.URI); bad == nil && done.Status == acme.StatusValid {
			chain, err = c.FetchCert(ctx, done.CertURL, true)
		}
	}
	if err != nil {
		return nil, err
	}
	out := &Issued{Key: pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})}
	for _, cert := range chain {
		out.Chain = append(out.Chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})...)
	}
	pair, err := tls.X509KeyPair(out.Chain, out.Key)
	if err != nil {
		return nil, err
	}
	out.Leaf = pair.Leaf
	return out, out.Leaf.VerifyHostname(host)
}

// plain is what the authority says, without the protocol around it.
func plain(err error) error {
	if z, ok := errors.AsType[*acme.AuthorizationError](err); ok && len(z.Errors) > 0 {
		err = z.Errors[0]
	}
	if said, ok := errors.AsType[*acme.Error](err); ok && said.Detail != "" {
		return fmt.Errorf("the authority says: %s", said.Detail)
	}
	return err
}
