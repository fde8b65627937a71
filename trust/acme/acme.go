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

// LetsEncrypt is the directory URL of the default CA.
const LetsEncrypt = acme.LetsEncryptURL

// Authority identifies an ACME certificate authority (CA).
type Authority struct {
	Directory string // URL
	Email     string // contact address for the account; optional
	CAFile    string // PEM roots for verifying the CA's HTTPS server; "" means the system's
}

// Issued is a certificate with its key.
type Issued struct {
	Chain, Key []byte // PEM
	Leaf       *x509.Certificate
}

// NewAccount generates an account key and returns it in DER form with its thumbprint.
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
		return nil, nil, fmt.Errorf("generate a key: %w", err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	return key, der, err
}

// Session is a connection to a CA with one account. It supports concurrent orders.
type Session struct {
	Authority
	account []byte
	once    sync.Once
	c       *acme.Client
	err     error
}

// Open returns a session without contacting the CA. The first order registers the account and accepts the CA's terms of
// service.
func (a Authority) Open(account []byte) *Session { return &Session{Authority: a, account: account} }

// Close closes the session's connections. It must be called only after all orders have finished.
func (s *Session) Close() {
	if s.c != nil {
		s.c.HTTPClient.CloseIdleConnections()
	}
}

func (s *Session) register(ctx context.Context) {
	if s.c, s.err = s.client(s.account); s.err != nil {
		return
	}
	account := &acme.Account{}
	if s.Email != "" {
		account.Contact = []string{"mailto:" + s.Email}
	}
	if _, err := s.c.Register(ctx, account, acme.AcceptTOS); err != nil &&
		!errors.Is(err, acme.ErrAccountAlreadyExists) {
		s.err = fmt.Errorf("register with %s: %w", s.Directory, simplifyError(err))
	}
}

// Order obtains a certificate for host.
func (s *Session) Order(ctx context.Context, host string) (*Issued, error) {
	if s.Directory == LetsEncrypt && !isPublic(host) {
		return nil, fmt.Errorf("%s is not a public name, so Let's Encrypt cannot issue a certificate for it; set a "+
			"private CA in the servers' configuration: ingress { acme { directory } }", host)
	}
	s.once.Do(func() { s.register(ctx) })
	if s.err != nil {
		return nil, s.err
	}
	order, err := s.c.AuthorizeOrder(ctx, acme.DomainIDs(host))
	if err != nil {
		return nil, fmt.Errorf("order from %s: %w", s.Directory, simplifyError(err))
	}
	for _, url := range order.AuthzURLs {
		if err := authorize(ctx, s.c, url); err != nil {
			return nil, fmt.Errorf("validate that http://%s reaches this cluster: %w", host, simplifyError(err))
		}
	}
	issued, err := finalize(ctx, s.c, order, host)
	if err != nil {
		return nil, fmt.Errorf("fetch the certificate from %s: %w", s.Directory, simplifyError(err))
	}
	return issued, nil
}

// isPublic reports whether host can be a public DNS name.
func isPublic(host string) bool {
	reserved := strings.Fields(`test example invalid localhost local internal lan home.arpa consul nomad
		example.com example.net example.org`)
	return strings.Contains(host, ".") &&
		!slices.ContainsFunc(reserved, func(suffix string) bool { return strings.HasSuffix("."+host, "."+suffix) })
}

func (a Authority) client(account []byte) (*acme.Client, error) {
	key, err := x509.ParseECPrivateKey(account)
	if err != nil {
		return nil, fmt.Errorf("read the account's key: %w", err)
	}
	tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12}
	if a.CAFile != "" {
		text, err := os.ReadFile(a.CAFile)
		if err != nil {
			return nil, fmt.Errorf("ingress.acme.ca_file: %w", err)
		}
		if tlsConfig.RootCAs = x509.NewCertPool(); !tlsConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("ingress.acme.ca_file: %s contains no PEM certificate", a.CAFile)
		}
	}
	return &acme.Client{
		Key: key, DirectoryURL: a.Directory, UserAgent: "drover", RetryBackoff: retryBackoff,
		HTTPClient: &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment,
			TLSClientConfig: tlsConfig}},
	}, nil
}

// retryBackoff retries a request a few times, which a stale nonce requires. A rate limit error is not retried, so that
// the operator sees it.
func retryBackoff(tries int, _ *http.Request, res *http.Response) time.Duration {
	if tries > 5 || res.StatusCode == http.StatusTooManyRequests {
		return -1
	}
	return time.Duration(tries) * 200 * time.Millisecond
}

// authorize completes the HTTP-01 challenge of an authorization.
func authorize(ctx context.Context, c *acme.Client, url string) error {
	z, err := c.GetAuthorization(ctx, url)
	if err != nil || z.Status == acme.StatusValid {
		return err
	}
	i := slices.IndexFunc(z.Challenges, func(c *acme.Challenge) bool { return c.Type == "http-01" })
	if i < 0 {
		return errors.New("the CA does not offer an HTTP-01 challenge")
	}
	if z.Challenges[i].Status == acme.StatusPending { // otherwise a previous leader has already accepted it
		if _, err := c.Accept(ctx, z.Challenges[i]); err != nil {
			return err
		}
	}
	_, err = c.WaitAuthorization(ctx, url)
	return err
}

// finalize generates a key and obtains its certificate for the order.
func finalize(ctx context.Context, c *acme.Client, order *acme.Order, host string) (*Issued, error) {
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
	if err != nil { // The library cannot poll if the response omits the order's URL, which is optional.
		if done, waitErr := c.WaitOrder(ctx, order.URI); waitErr == nil && done.Status == acme.StatusValid {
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

// simplifyError reduces an ACME error to the CA's message.
func simplifyError(err error) error {
	if z, ok := errors.AsType[*acme.AuthorizationError](err); ok && len(z.Errors) > 0 {
		err = z.Errors[0]
	}
	if acmeErr, ok := errors.AsType[*acme.Error](err); ok && acmeErr.Detail != "" {
		return fmt.Errorf("the CA responded: %s", acmeErr.Detail)
	}
	return err
}
