package logexport

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	collogs "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/redact"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

const (
	requestTimeout   = 30 * time.Second
	connectTimeout   = 10 * time.Second
	maxResponseBytes = 1 << 20
	maxDetailBytes   = 512

	mediaProtobuf = "application/x-protobuf"
)

// client sends requests to one destination.
type client struct {
	to        *api.LogDestination
	transport *http.Transport // unlike an http.Client, it follows no redirect
	gzip      *gzip.Writer
	secrets   redact.Set
	decodes   bool // see checkDecodes
}

func newClient(cfg Config, to *api.LogDestination) *client {
	c := &client{to: to, transport: &http.Transport{
		Proxy: func(req *http.Request) (*url.URL, error) {
			if _, isService := serviceOf(req.URL.Hostname()); isService || cfg.Proxy == nil {
				return nil, nil
			}
			if err := netview.CheckRoutable(cfg.Services(), net.JoinHostPort(req.URL.Hostname(), "0")); err != nil {
				return nil, err
			}
			return cfg.Proxy(req)
		},
		DialContext:         cfg.connect,
		TLSHandshakeTimeout: connectTimeout, IdleConnTimeout: requestTimeout, MaxResponseHeaderBytes: maxResponseBytes,
	}}
	c.gzip, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid

	if to.CACert != "" {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(to.CACert)) // the leader has validated them
		c.transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	for _, value := range to.Headers {
		c.secrets.Add(append(strings.Fields(value), value)...)
	}
	return c
}

// connect opens a connection to a service or to any other host.
func (cfg Config) connect(ctx context.Context, _, addr string) (net.Conn, error) {
	table := cfg.Services()
	addr, err := resolve(table, addr)
	if err == nil {
		err = netview.CheckRoutable(table, addr)
	}
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := cfg.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}

	if err := netview.CheckRoutable(table, conn.RemoteAddr().String()); err != nil { // addr was a name
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// serviceOf recognizes the fully qualified name of a service. With a shorter form, a job could take over the name of an
// external receiver.
func serviceOf(host string) (key state.ServiceKey, ok bool) {
	name, ok := strings.CutSuffix(strings.TrimSuffix(host, "."), "."+edge.Domain)
	dot := strings.LastIndexByte(name, '.')
	return state.ServiceKey{Namespace: name[dot+1:], Name: name[:max(dot, 0)]}, ok
}

// resolve replaces the address of a service with that of a ready allocation, because the host's resolver does not know
// the cluster's names.
func resolve(table *state.NetTable, addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	key, isService := serviceOf(host)
	if !isService {
		return addr, err
	}

	listens := func(e *state.Endpoint) bool { return table.Node(e.Node) != nil && strconv.Itoa(e.Listen) == port }
	var endpoints []state.Endpoint
	if table != nil && table.Service(key) != nil {
		endpoints = table.Nearest(table.Service(key), listens)
	}
	for _, i := range rand.Perm(len(endpoints)) {
		if e := &endpoints[i]; listens(e) {
			return net.JoinHostPort(table.Addr(e.Node, e.Slot).String(), strconv.Itoa(e.Port)), nil
		}
	}
	return "", fmt.Errorf("service %q in namespace %q has no ready allocation for port %s that this node reaches",
		key.Name, key.Namespace, port)
}

// export sends a request. Its result is nil if the receiver has accepted every record.
func (c *client) export(
	ctx context.Context, req *collogs.ExportLogsServiceRequest,
) (*collogs.ExportLogsPartialSuccess, error) {
	message, err := proto.Marshal(req)
	if err != nil {
		return nil, err
	}
	res, err := c.post(ctx, message)
	if err != nil {
		return nil, err
	}
	if res.status/100 != 2 {
		return nil, c.refusalOf(res)
	}

	if res.status == http.StatusOK && len(res.body) == 0 && res.mediaType() != mediaProtobuf {
		return nil, c.checkDecodes(ctx)
	}
	return res.decode()
}

// checkDecodes distinguishes a receiver that omits the content type from a web server that responds to every request
// with an empty page: only the receiver rejects a malformed message.
func (c *client) checkDecodes(ctx context.Context) error {
	if c.decodes {
		return nil
	}

	res, err := c.post(ctx, []byte{0xff})
	if err != nil {
		return err
	}
	if res.status/100 == 2 {
		return errNotOTLP
	}
	if refused := c.refusalOf(res); !refused.ofContent() {
		return refused
	}

	c.decodes = true
	return nil
}

func (c *client) post(ctx context.Context, message []byte) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	var compressed bytes.Buffer
	c.gzip.Reset(&compressed)
	_, _ = c.gzip.Write(message) // Close returns the error
	if err := c.gzip.Close(); err != nil {
		return response{}, err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.to.Endpoint, &compressed)
	if err != nil {
		return response{}, err
	}
	req.Header = http.Header{"Content-Type": {mediaProtobuf}, "Content-Encoding": {"gzip"}, "User-Agent": {"drover"}}
	for name, value := range c.to.Headers {
		req.Header.Set(name, value)
	}

	res, err := c.transport.RoundTrip(req)
	if err != nil {
		return response{}, c.unreachable(err)
	}
	defer func() { _ = res.Body.Close() }() // the body is only read

	body, err := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes))
	if err != nil {
		return response{}, c.unreachable(err)
	}
	return response{status: res.StatusCode, header: res.Header, body: body}, nil
}

func (c *client) unreachable(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("the receiver did not respond in time")
	}
	return errors.New("cannot reach the receiver: " + c.hide(err.Error()))
}

// hide returns the start of a text from the receiver, without the values of headers.
func (c *client) hide(text string) string {
	text = c.secrets.Hide(text)
	return capped.Text(text, maxDetailBytes)
}

func (c *client) refusalOf(res response) *refusal {
	r := &refusal{status: res.status, retryAfter: res.retryAfter(time.Now())}
	if r.ofContent() { // other responses may quote the credentials in any form
		r.detail = c.hide(string(res.body))
	}
	return r
}
