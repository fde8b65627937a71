package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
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

	"github.com/drover-io/drover/internal/textfile"
	"github.com/drover-io/drover/state/rule"
)

// LetsEncrypt is the directory URL of the default CA.
const LetsEncrypt = acme.LetsEncryptURL

// orderTimeout limits the time for an order, apart from the wait for DNS records.
const orderTimeout = 2 * time.Minute

const userAgent = "drover"

// Authority identifies an ACME certificate authority (CA).
type Authority struct {
	Directory string // URL
	Email     string // contact address for the account; optional
	CAFile    string // PEM roots for verifying the CA's HTTPS server; "" means the system's
	// ExternalAccount binds a new account to an account that the operator has with the CA. It is optional.
	ExternalAccount *ExternalAccount
}

// ExternalAccount holds the credentials for external account binding (EAB).
type ExternalAccount struct {
	KeyID   string
	HMACKey Secret // in base64url, as CAs provide it
}

// Secret returns a credential when it is needed. Its errors must not contain the credential.
type Secret func() (string, error)

func (e *ExternalAccount) binding() (*acme.ExternalAccountBinding, error) {
	text, err := e.HMACKey()
	if err != nil {
		return nil, err
	}
	key, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(text))
	if err != nil {
		return nil, errors.New("the HMAC key of ingress.acme.eab is not in base64; copy it as the CA shows it")
	}
	return &acme.ExternalAccountBinding{KID: e.KeyID, Key: key}, nil
}

// Request describes a certificate to order.
type Request struct {
	Names []string
	DNS   *DNS // solves DNS-01 challenges; nil selects HTTP-01
	// Track is called with the TXT records before they are created. The caller must pass them to DNS.Remove after the
	// order, whatever its result.
	Track func(context.Context, []Record) error
	// Replaces is the PEM chain of the same CA's certificate that the new one replaces. It is optional.
	Replaces []byte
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

	transportOnce sync.Once
	shared        *http.Transport
	transportErr  error

	renewalMu   sync.Mutex
	renewalBase *string // nil until the directory has been read
}

// Open returns a session without contacting the CA. The first order registers the account and accepts the CA's terms of
// service.
func (a Authority) Open(account []byte) *Session { return &Session{Authority: a, account: account} }

// Close closes the session's connections. It must be called only after all orders have finished.
func (s *Session) Close() {
	if s.shared != nil {
		s.shared.CloseIdleConnections()
	}
}

// register looks up or creates the account.
func (s *Session) register(ctx context.Context) (err error) {
	if s.c, err = s.client(s.account); err != nil {
		return err
	}
	directory, err := s.c.Discover(ctx)
	if err != nil {
		return err
	}
	account := &acme.Account{}
	if s.Email != "" {
		account.Contact = []string{"mailto:" + s.Email}
	}
	if s.ExternalAccount != nil || directory.ExternalAccountRequired {
		// Some CAs accept the credentials only once, so look for the account first.
		switch existing, err := s.c.GetReg(ctx, ""); {
		case err == nil:
			s.c.KID = acme.KeyID(existing.URI)
			return nil
		case retryAfter(err) > 0:
			return err
		case s.ExternalAccount == nil:
			return errors.New("the CA requires external account binding; set ingress.acme.eab on the servers")
		}
		if account.ExternalAccountBinding, err = s.ExternalAccount.binding(); err != nil {
			return err
		}
	}
	if _, err := s.c.Register(ctx, account, acme.AcceptTOS); !errors.Is(err, acme.ErrAccountAlreadyExists) {
		return err
	}
	return nil
}

// Obtain orders a certificate. Its errors have the type *Error.
func (s *Session) Obtain(ctx context.Context, r Request) (*Issued, error) {
	if s.Directory == LetsEncrypt && !isPublic(r.Names[0]) {
		return nil, &Error{err: fmt.Errorf("%s is not a public name, so Let's Encrypt cannot issue a certificate for "+
			"it; set a private CA in the servers' configuration: ingress { acme { directory } }", r.Names[0])}
	}
	ctx, cancel := context.WithTimeout(ctx, orderTimeout+r.DNS.maxWait())
	defer cancel()
	s.once.Do(func() { s.err = s.register(ctx) })
	if s.err != nil {
		e := newError("register with "+s.Directory, s.err, false)
		e.Account = e.RetryAfter > 0
		return nil, e
	}
	order, err := s.newOrder(ctx, r)
	if err != nil {
		return nil, newError("order from "+s.Directory, err, false)
	}
	if err := s.authorize(ctx, order, r); err != nil {
		err.HTTP01 = r.DNS == nil
		return nil, err
	}
	issued, err := finalize(ctx, s.c, order, r.Names)
	if err != nil {
		return nil, newError("fetch the certificate from "+s.Directory, err, true)
	}
	return issued, nil
}

// isPublic reports whether host can be a public DNS name.
func isPublic(host string) bool { return !rule.IsLocalHost(host) && !rule.IsExampleHost(host) }

func (s *Session) client(account []byte) (*acme.Client, error) {
	key, err := x509.ParseECPrivateKey(account)
	if err != nil {
		return nil, fmt.Errorf("read the account's key: %w", err)
	}
	transport, err := s.transport()
	if err != nil {
		return nil, err
	}
	return &acme.Client{
		Key: key, DirectoryURL: s.Directory, UserAgent: userAgent, RetryBackoff: retryBackoff,
		HTTPClient: &http.Client{Transport: replacingTransport{transport, key}},
	}, nil
}

// transport returns the transport for all requests of the session.
func (s *Session) transport() (*http.Transport, error) {
	s.transportOnce.Do(func() { s.shared, s.transportErr = s.newTransport() })
	return s.shared, s.transportErr
}

func (a Authority) newTransport() (*http.Transport, error) {
	tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12}
	if a.CAFile != "" {
		text, err := os.ReadFile(a.CAFile)
		if err == nil {
			text, err = textfile.Decode(text)
		}
		if err != nil {
			return nil, fmt.Errorf("ingress.acme.ca_file: %w", err)
		}
		if tlsConfig.RootCAs = x509.NewCertPool(); !tlsConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("ingress.acme.ca_file: %s contains no PEM certificate", a.CAFile)
		}
	}
	return &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: tlsConfig}, nil
}

// authorize completes the challenges of an order. It stops at the first failure, because CAs count each one.
func (s *Session) authorize(ctx context.Context, order *acme.Order, r Request) *Error {
	kind, step := "http-01", "validate that http://"+r.Names[0]+" reaches this cluster"
	if r.DNS != nil {
		kind, step = "dns-01", "DNS-01 challenge"
	}
	var pending []challenge
	for _, url := range order.AuthzURLs {
		z, err := s.c.GetAuthorization(ctx, url)
		if err != nil {
			return newError(step, err, false)
		}
		if z.Status == acme.StatusValid {
			continue
		}
		i := slices.IndexFunc(z.Challenges, func(c *acme.Challenge) bool { return c.Type == kind })
		if i < 0 {
			return newError(step, fmt.Errorf("the CA does not offer the challenge type %s", kind), false)
		}
		pending = append(pending, challenge{z.Challenges[i], url, z.Identifier.Value})
	}
	if r.DNS != nil && len(pending) > 0 {
		if err := s.publish(ctx, pending, r); err != nil {
			return newError(step, err, false)
		}
	}
	for _, c := range pending {
		if c.Status == acme.StatusPending { // otherwise a previous leader has already accepted it
			if _, err := s.c.Accept(ctx, c.Challenge); err != nil {
				return newError(step, err, true)
			}
		}
		if _, err := s.c.WaitAuthorization(ctx, c.authorization); err != nil {
			return newError(step, err, true)
		}
	}
	return nil
}

type challenge struct {
	*acme.Challenge
	authorization string // URL
	domain        string
}

// publish creates the records of DNS-01 challenges and waits until the CA can see them. A name and its wildcard need
// two records with the same name.
func (s *Session) publish(ctx context.Context, pending []challenge, r Request) error {
	var records []Record
	for _, c := range pending {
		domain := strings.TrimPrefix(c.domain, "*.")
		if !slices.Contains(r.Names, domain) && !slices.Contains(r.Names, "*."+domain) {
			return fmt.Errorf("the CA asks to validate %.253q, which was not ordered", c.domain)
		}
		keyAuth, err := s.c.HTTP01ChallengeResponse(c.Token) // the same for all challenge types
		if err != nil {
			return err
		}
		record, err := r.DNS.locate(ctx, domain, keyAuth)
		if err != nil {
			return err
		}
		records = append(records, record)
	}
	if err := r.Track(ctx, records); err != nil {
		return err
	}
	return r.DNS.publish(ctx, records)
}

// finalize generates a key and obtains its certificate for the order.
func finalize(ctx context.Context, c *acme.Client, order *acme.Order, names []string) (*Issued, error) {
	key, der, err := newKey()
	if err != nil {
		return nil, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: names}, key)
	if err != nil {
		return nil, err
	}
	if _, err := c.WaitOrder(ctx, order.URI); err != nil {
		return nil, err
	}
	chain, _, err := c.CreateOrderCert(ctx, order.FinalizeURL, request, true)
	if err != nil && retryAfter(err) == 0 {
		// The library cannot poll if the response omits the order's URL, which is optional.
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
	for _, name := range names {
		if err := out.Leaf.VerifyHostname(name); err != nil {
			return nil, err
		}
	}
	return out, nil
}
