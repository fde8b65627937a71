package migrate

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/textfile"
)

const (
	requestTimeout = time.Minute
	probeTimeout   = 15 * time.Second
	maxResponse    = 64 << 20 // bytes
	maxListed      = 1 << 20  // items in one list
	pageSize       = 200
	maxAttempts    = 5 // of a request that fails temporarily, as during an election
	socketURL      = "http://localhost"
)

// sourceConfig describes how to reach Nomad.
type sourceConfig struct {
	address, token, region string
	caCert, caPath         string
	clientCert, clientKey  string
	serverName, skipVerify string
	httpAuth               string // USER:PASSWORD for a proxy in front of Nomad
}

func (c *sourceConfig) addFlags(fs *pflag.FlagSet) {
	fs.StringVar(&c.address, "nomad-address", "", "`URL` of a Nomad agent (NOMAD_ADDR)")
	fs.StringVar(&c.token, "nomad-token", "", "Nomad's ACL `token` (NOMAD_TOKEN)")
	fs.StringVar(&c.region, "nomad-region", "", "Nomad `region` to read (NOMAD_REGION; default: the agent's region)")
	fs.StringVar(&c.caCert, "nomad-ca-cert", "", "`file` with Nomad's CA certificate (NOMAD_CACERT)")
	fs.StringVar(&c.clientCert, "nomad-client-cert", "",
		"`file` with a client certificate for Nomad (NOMAD_CLIENT_CERT)")
	fs.StringVar(&c.clientKey, "nomad-client-key", "", "`file` with that certificate's key (NOMAD_CLIENT_KEY)")
}

// withEnv returns c with the environment's values for the settings that have no flag set.
func (c sourceConfig) withEnv(getenv func(string) string) sourceConfig {
	for name, value := range map[string]*string{
		"ADDR": &c.address, "TOKEN": &c.token, "REGION": &c.region, "CACERT": &c.caCert, "CAPATH": &c.caPath,
		"CLIENT_CERT": &c.clientCert, "CLIENT_KEY": &c.clientKey, "TLS_SERVER_NAME": &c.serverName,
		"SKIP_VERIFY": &c.skipVerify, "HTTP_AUTH": &c.httpAuth,
	} {
		*value = strings.TrimSpace(cmp.Or(*value, getenv("NOMAD_"+name)))
	}
	return c
}

func (c sourceConfig) tls() (*tls.Config, error) {
	out := &tls.Config{ServerName: c.serverName, MinVersion: tls.VersionTLS12}
	var err error
	if out.InsecureSkipVerify, err = strconv.ParseBool(cmp.Or(c.skipVerify, "false")); err != nil {
		return nil, fmt.Errorf("NOMAD_SKIP_VERIFY must be true or false, not %q", c.skipVerify)
	}
	if out.RootCAs, err = c.roots(); err != nil {
		return nil, fmt.Errorf("read Nomad's CA certificate: %w", err)
	}
	if (c.clientCert == "") != (c.clientKey == "") {
		return nil, errors.New("NOMAD_CLIENT_CERT and NOMAD_CLIENT_KEY must be set together")
	}
	if c.clientCert != "" {
		pair, err := tls.LoadX509KeyPair(c.clientCert, c.clientKey)
		if err != nil {
			return nil, fmt.Errorf("read the client certificate for Nomad: %w", err)
		}
		out.Certificates = []tls.Certificate{pair}
	}
	return out, nil
}

// roots returns the configured CAs, or nil for the system's.
func (c sourceConfig) roots() (*x509.CertPool, error) {
	if c.caCert == "" && c.caPath == "" {
		return nil, nil
	}
	files := []string{c.caCert}
	if c.caCert == "" {
		entries, err := os.ReadDir(c.caPath)
		if err != nil {
			return nil, err
		}
		files = nil
		for _, e := range entries {
			if !e.IsDir() {
				files = append(files, filepath.Join(c.caPath, e.Name()))
			}
		}
	}
	pool, found := x509.NewCertPool(), false
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err == nil {
			data, err = textfile.Decode(data)
		}
		if err != nil && c.caCert != "" { // a directory may also hold keys that the user cannot read
			return nil, err
		}
		found = pool.AppendCertsFromPEM(data) || found
	}
	if !found {
		return nil, fmt.Errorf("%s contains no PEM certificate", cmp.Or(c.caCert, c.caPath))
	}
	return pool, nil
}

// source reads from Nomad's API. It can send only GET requests.
type source struct {
	http          *http.Client
	base          string // URL to which paths are appended; it may contain a password
	display       string // the address for messages
	token, region string
}

func newSource(c sourceConfig, dial cli.DialFunc) (*source, error) {
	if c.address == "" {
		return nil, errors.New("the address of the Nomad cluster is missing\n" +
			"  Set NOMAD_ADDR or --nomad-address, for example to http://127.0.0.1:4646")
	}
	if strings.ContainsFunc(c.token, unicode.IsControl) {
		return nil, errors.New("NOMAD_TOKEN contains a line break or another control character")
	}
	s := &source{token: c.token, region: c.region}
	if path, ok := strings.CutPrefix(c.address, "unix://"); ok {
		s.http, s.base, s.display = newHTTPClient(socketTransport(path)), socketURL, c.address
		return s, nil
	}
	u, err := url.Parse(strings.TrimRight(c.address, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery+u.Fragment != "" {
		return nil, errors.New("NOMAD_ADDR or --nomad-address must be a URL such as https://10.0.0.1:4646")
	}
	if user, password, _ := strings.Cut(c.httpAuth, ":"); user != "" && u.User == nil {
		u.User = url.UserPassword(user, password)
	}
	s.base, u.User = u.String(), nil
	s.display = u.String()
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: dial}
	if transport.TLSClientConfig, err = c.tls(); err != nil {
		return nil, err
	}
	s.http = newHTTPClient(transport)
	return s, nil
}

// newHTTPClient returns a client that follows no redirects, which would take the token to another address.
func newHTTPClient(transport http.RoundTripper) *http.Client {
	return &http.Client{Transport: transport, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

func socketTransport(path string) *http.Transport {
	return &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}
}

// probeResult is the response to a request without a token.
type probeResult struct {
	status                int
	text                  string
	fromDrover, fromNomad bool
}

// probe finds out which product serves an address. Both tell anyone who their leader is.
func probe(ctx context.Context, client *http.Client, base string) (probeResult, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	res, body, err := fetch(ctx, client, base+"/v1/status/leader", "")
	if err != nil {
		return probeResult{}, err
	}
	out := probeResult{status: res.StatusCode, text: summarize(body),
		fromDrover: res.Header.Get(api.HeaderAgent) != "" || res.Header.Get(api.HeaderError) != ""}
	leaderless := res.StatusCode == http.StatusInternalServerError && strings.HasPrefix(out.text, "No ")
	out.fromNomad = !out.fromDrover &&
		(leaderless || res.StatusCode == http.StatusOK && json.Unmarshal(body, new(string)) == nil)
	return out, nil
}

// identify returns an error unless the source is Nomad.
func (s *source) identify(ctx context.Context) error {
	res, err := probe(ctx, s.http, s.base)
	switch {
	case err != nil:
		return s.unreachable(err)
	case res.fromDrover:
		return fmt.Errorf("the source %s is a Drover agent, not Nomad\n"+
			"  Set NOMAD_ADDR or --nomad-address to the cluster that you are leaving", s.display)
	case !res.fromNomad:
		return fmt.Errorf("the source %s does not respond like Nomad's API: status %d: %s\n"+
			"  Check NOMAD_ADDR or --nomad-address, and whether it needs https://", s.display, res.status, res.text)
	}
	return nil
}

// fetch sends a GET request and reads the response.
func fetch(ctx context.Context, client *http.Client, address, token string) (*http.Response, []byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, nil, err
	}
	if token != "" {
		req.Header.Set("X-Nomad-Token", token)
	}
	res, err := client.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return nil, nil, failed.Err
	} else if err != nil {
		return nil, nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxResponse+1))
	if err == nil && len(body) > maxResponse {
		err = fmt.Errorf("the response is larger than %d MiB", maxResponse>>20)
	}
	return res, body, err
}

// summarize returns the start of an error's body.
func summarize(body []byte) string { return cli.Truncate(cli.FirstLine(string(body)), 200) }

// errSourceDown marks the errors after which reading further from Nomad is pointless.
var errSourceDown = errors.New("cannot read from Nomad")

func (s *source) unreachable(err error) error {
	hint := "Check NOMAD_ADDR or --nomad-address"
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		hint = "Set NOMAD_CACERT to Nomad's CA certificate, and NOMAD_TLS_SERVER_NAME if the name does not match"
	} else if strings.Contains(err.Error(), "remote error: tls") {
		hint = "Set NOMAD_CLIENT_CERT and NOMAD_CLIENT_KEY to a certificate that Nomad accepts"
	}
	return fmt.Errorf("%w at %s: %w\n  %s", errSourceDown, s.display, err, hint)
}

// statusError is a response of Nomad other than 200.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string {
	if e.status == http.StatusForbidden {
		return "NOMAD_TOKEN is not allowed to read it"
	}
	return fmt.Sprintf("status %d from Nomad: %s", e.status, e.text)
}

// hasStatus reports whether err is a response of Nomad with the given status.
func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && e.status == status
}

// get decodes the response for an escaped path into out, and returns the token of the next page.
func (s *source) get(ctx context.Context, path string, query url.Values, out any) (next string, err error) {
	all := url.Values{}
	maps.Copy(all, query)
	if s.region != "" {
		all.Set("region", s.region)
	}
	for attempt := 1; ; attempt++ {
		res, body, err := fetch(ctx, s.http, s.base+path+"?"+all.Encode(), s.token)
		switch {
		case err != nil:
		case res.StatusCode == http.StatusOK:
			if json.Unmarshal(body, out) != nil { // the error may quote a secret
				return "", fmt.Errorf("the response of Nomad for %s has an unexpected format", path)
			}
			return res.Header.Get("X-Nomad-Nexttoken"), nil
		case isTemporary(res.StatusCode, summarize(body)):
			err = &statusError{res.StatusCode, summarize(body)}
		default:
			return "", &statusError{res.StatusCode, summarize(body)}
		}
		if attempt == maxAttempts {
			return "", s.unreachable(err)
		}
		if err := pause.For(ctx, cli.RetryInterval<<(attempt-1)); err != nil {
			return "", err
		}
	}
}

func isTemporary(status int, text string) bool {
	return status == http.StatusTooManyRequests || status > http.StatusNotImplemented ||
		strings.Contains(text, "No cluster leader") || strings.Contains(text, "No path to region")
}

// read reads one object. namespace is "" for an object that has none.
func (s *source) read(ctx context.Context, path, namespace string, out any) error {
	_, err := s.get(ctx, path, inNamespace(namespace), out)
	return err
}

func inNamespace(namespace string) url.Values {
	if namespace == "" {
		return url.Values{}
	}
	return url.Values{"namespace": {namespace}}
}

// listAll reads every page of a list.
func listAll[T any](ctx context.Context, s *source, path string, query url.Values) ([]T, error) {
	paged := url.Values{"per_page": {strconv.Itoa(pageSize)}}
	maps.Copy(paged, query)
	var all []T
	for seen := map[string]bool{}; ; {
		var page []T
		next, err := s.get(ctx, path, paged, &page)
		all = append(all, page...)
		if err != nil || next == "" {
			return all, err
		}
		if seen[next] || len(all)+len(seen) > maxListed {
			return all, fmt.Errorf("the pages of %s do not end", path)
		}
		seen[next] = true
		paged.Set("next_token", next)
	}
}
