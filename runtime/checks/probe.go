package checks

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/drover-io/drover/state"
)

// MaxOutput limits how many bytes of a probe's output are kept.
const MaxOutput = 3 << 10

// maxResponseBytes limits the headers and the gRPC message that a task can make the agent hold for one probe.
const maxResponseBytes = 64 << 10

// Check is a health check that has been resolved for a node.
type Check struct {
	state.ServiceCheck        // with its expressions interpolated
	Service            string // service name
	Task               string // task that the check applies to; "" means the whole group
	Addr               string // host:port; empty for script checks
	Problem            string // why the check cannot run, if it cannot
	Was                string // status before the agent restarted; "" if there is none
	Strict             bool   // as in a Kubernetes probe, warnings and redirect loops are failures
}

// Dial connects to host:port.
type Dial func(ctx context.Context, addr string) (net.Conn, error)

// Result is the outcome of one probe.
type Result struct {
	Status string // state.CheckPassing, CheckWarning or CheckCritical
	Output string
	// Slow is set if an HTTP check has timed out although its connection was accepted.
	Slow bool
	// ClientError is set if an HTTP check has failed with a status of 400 to 499.
	ClientError bool
}

// Host holds the functions that an allocation's checks require of their node. They must be safe for concurrent use.
type Host struct {
	Dial Dial
	// Exec runs a command in a task and writes its output to out, until the command exits or ctx is canceled.
	Exec func(ctx context.Context, task string, command []string, out io.Writer) (exitCode int, err error)
	// Enter waits for a concurrency slot, which keeps checks from overloading the node, and returns a function that
	// releases it.
	Enter func(ctx context.Context, c *Check) (leave func(), err error)
}

// Probe runs a check once, within its timeout, as soon as Enter allows. It returns false if ctx was canceled first.
func (h *Host) Probe(ctx context.Context, c *Check) (r Result, ok bool) {
	release, err := h.Enter(ctx, c)
	if err != nil {
		return r, false
	}
	defer release()
	limited, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	r = h.probe(limited, c)
	r.Output = state.PlainText(r.Output, MaxOutput)
	return r, ctx.Err() == nil
}

// probe runs a check once. The timeout is ctx's deadline.
func (h *Host) probe(ctx context.Context, c *Check) Result {
	switch {
	case c.Problem != "":
		return critical("%s", c.Problem)
	case c.Type == state.CheckTCP:
		return h.tcp(ctx, c)
	case c.Type == state.CheckHTTP:
		return h.http(ctx, c)
	case c.Type == state.CheckGRPC:
		return h.grpc(ctx, c)
	case c.Type == state.CheckScript:
		return h.script(ctx, c)
	}
	return critical("unknown check type %q", c.Type)
}

func critical(format string, args ...any) Result {
	return Result{Status: state.CheckCritical, Output: fmt.Sprintf(format, args...)}
}

// failed returns a critical result for err. It unwraps dial and URL errors, which would repeat the address.
func failed(ctx context.Context, c *Check, err error) Result {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return critical("no response from %s within %s", c.Addr, c.Timeout)
	}
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		err = op.Err
	}
	var urlErr *url.Error
	if errors.As(err, &urlErr) {
		err = urlErr.Err
	}
	return critical("%s: %v", c.Addr, err)
}

func (h *Host) tcp(ctx context.Context, c *Check) Result {
	conn, err := h.Dial(ctx, c.Addr)
	if err != nil {
		return failed(ctx, c, err)
	}
	_ = conn.Close() // only the connection attempt matters
	return Result{Status: state.CheckPassing, Output: c.Addr + " accepts connections"}
}

// http sends a request directly to the service, ignoring any proxy in the agent's environment. A redirect to another
// server is not followed and counts as the response.
func (h *Host) http(ctx context.Context, c *Check) Result {
	scheme, method := c.Protocol, c.Method
	if scheme == "" {
		scheme = "http"
	}
	if method == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(ctx, strings.ToUpper(method),
		scheme+"://"+c.Addr+"/"+strings.TrimPrefix(c.Path, "/"), strings.NewReader(c.Body))
	if err != nil {
		return critical("cannot build the request: %v", err)
	}
	req.Header.Set("User-Agent", "drover-check")
	if c.Strict {
		req.Header.Set("Accept", "*/*")
	}
	for name, values := range c.Header {
		if strings.EqualFold(name, "Host") && len(values) > 0 {
			req.Host = values[0]
			continue
		}
		req.Header[http.CanonicalHeaderKey(name)] = values
	}

	var connected atomic.Bool
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		connected.Store(false) // a redirect needs another connection
		conn, err := h.Dial(ctx, c.Addr)
		connected.Store(err == nil)
		return conn, err
	}
	transport := &http.Transport{
		DialContext: dial, TLSClientConfig: c.tls(), DisableKeepAlives: true, MaxResponseHeaderBytes: maxResponseBytes,
	}
	defer transport.CloseIdleConnections() // also ends a dial or a TLS handshake, which outlive a canceled request
	client := &http.Client{Transport: transport, CheckRedirect: c.checkRedirect}
	resp, err := client.Do(req)
	if err != nil {
		r := failed(ctx, c, err)
		r.Slow = connected.Load() && errors.Is(ctx.Err(), context.DeadlineExceeded)
		return r
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, MaxOutput)) // only the status decides the result
	r := Result{Status: state.CheckCritical, Output: strings.TrimSpace(resp.Status + "\n" + string(body))}
	switch {
	case resp.StatusCode >= 200 && resp.StatusCode < 400:
		r.Status = state.CheckPassing
	case resp.StatusCode == http.StatusTooManyRequests && !c.Strict:
		r.Status = state.CheckWarning
	default:
		r.ClientError = resp.StatusCode >= 400 && resp.StatusCode < 500
	}
	return r
}

func (c *Check) checkRedirect(next *http.Request, via []*http.Request) error {
	sameServer := next.URL.Host == via[0].URL.Host && next.URL.Scheme == via[0].URL.Scheme
	switch {
	case !sameServer, !c.Strict && len(via) > 5:
		return http.ErrUseLastResponse
	case len(via) >= 10:
		return fmt.Errorf("stopped after %d redirects", len(via))
	}
	return nil
}

func (c *Check) tls() *tls.Config {
	// the job sets tls_skip_verify
	return &tls.Config{ServerName: c.TLSServerName, InsecureSkipVerify: c.TLSSkipVerify}
}

// grpc probes with the standard gRPC health checking protocol.
func (h *Host) grpc(ctx context.Context, c *Check) Result {
	creds := insecure.NewCredentials()
	if c.GRPCUseTLS {
		creds = credentials.NewTLS(c.tls())
	}
	conn, err := grpc.NewClient("passthrough:///"+c.Addr, grpc.WithTransportCredentials(creds), grpc.WithNoProxy(),
		grpc.WithMaxHeaderListSize(maxResponseBytes),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return h.Dial(ctx, c.Addr) }))
	if err != nil {
		return failed(ctx, c, err)
	}
	defer conn.Close()
	resp, err := grpc_health_v1.NewHealthClient(conn).Check(ctx,
		&grpc_health_v1.HealthCheckRequest{Service: c.GRPCService}, grpc.MaxCallRecvMsgSize(maxResponseBytes))
	switch status.Code(err) {
	case codes.OK:
	case codes.Unimplemented:
		return critical("%s does not implement grpc.health.v1.Health", c.Addr)
	case codes.NotFound:
		return critical("%s has no health status for service %q", c.Addr, c.GRPCService)
	default:
		return failed(ctx, c, errors.New(status.Convert(err).Message()))
	}
	if resp.GetStatus() != grpc_health_v1.HealthCheckResponse_SERVING {
		return critical("%s", resp.GetStatus())
	}
	return Result{Status: state.CheckPassing, Output: resp.GetStatus().String()}
}

func (h *Host) script(ctx context.Context, c *Check) Result {
	var out limitedBuffer
	code, err := h.Exec(ctx, c.Task, append([]string{c.Command}, c.Args...), &out)
	text := strings.TrimSpace(string(out.data))
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return critical("%s", strings.TrimSpace(fmt.Sprintf("timed out after %s\n%s", c.Timeout, text)))
	case err != nil:
		return critical("cannot run %s: %v", c.Command, err)
	case code == 0:
		return Result{Status: state.CheckPassing, Output: text}
	case code == 1 && !c.Strict:
		return Result{Status: state.CheckWarning, Output: text}
	}
	return critical("%s", strings.TrimSpace(fmt.Sprintf("exit code %d\n%s", code, text)))
}

// limitedBuffer keeps the first MaxOutput bytes written to it.
type limitedBuffer struct {
	mu   sync.Mutex // stdout and stderr may be written concurrently
	data []byte
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = append(b.data, p[:min(len(p), MaxOutput-len(b.data))]...)
	return len(p), nil
}
