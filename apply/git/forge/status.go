package forge

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// State is the state of a commit.
type State string

// Values of State. GitLab shows the commit's pipeline as running until Pending is followed by another state.
const (
	Pending State = "pending"
	Success State = "success"
	Failure State = "failure"
)

const (
	timeout = 20 * time.Second
	// maxDescription is GitHub's limit, in characters. Those of the other forges are higher.
	maxDescription = 140
	maxResponse    = 256 << 10
)

// Status is what a forge shows next to a commit.
type Status struct {
	Stack       string // distinguishes the statuses of one commit
	Commit      string // the full hash
	Branch      string
	State       State
	Description string // shortened to one line
}

func (s Status) name() string { return "drover/" + s.Stack }

// refusal is a response that reports a failure.
type refusal struct {
	code        int
	message     string // empty unless an API has responded
	rateLimited bool
	wait        time.Duration // that the forge asks for
}

func (e *refusal) Error() string {
	status := fmt.Sprintf("the forge responded with %d %s", e.code, http.StatusText(e.code))
	switch {
	case e.code == http.StatusNotFound:
		return status + "; check that the token has access to the repository, and --forge-url"
	case e.code < http.StatusBadRequest:
		return status + "; if the repository has moved, follow its new URL"
	case e.message != "":
		return status + ": " + e.message
	}
	return status
}

// relevance is higher the more likely the request has reached the API that it was meant for.
func (e *refusal) relevance() int {
	fromAPI, notFound := e.message != "", e.code == http.StatusNotFound
	switch {
	case e.code == http.StatusGone, notFound && !fromAPI: // GitLab's former API responds with 410
		return 0
	case !fromAPI:
		return 1
	case notFound:
		return 2
	default:
		return 3
	}
}

// Temporary reports whether a call to Post that failed with err may succeed later with the same arguments.
func Temporary(err error) bool {
	if e, ok := errors.AsType[*refusal](err); ok {
		return e.isBusy() || e.mayBeRateLimit()
	}
	_, ok := errors.AsType[*url.Error](err)
	return ok
}

// isBusy includes the conflict with which GitLab responds while it updates another status of the commit.
func (e *refusal) isBusy() bool {
	return e.rateLimited || e.code == http.StatusConflict || e.code >= http.StatusInternalServerError
}

// mayBeRateLimit includes GitHub's secondary limit, which only its text tells from a missing permission.
func (e *refusal) mayBeRateLimit() bool {
	return e.rateLimited || (e.code == http.StatusForbidden && e.message != "")
}

// RetryAfter returns the least time until Post may be called again after err. GitHub may ban a client that is earlier.
func RetryAfter(err error) time.Duration {
	if e, ok := errors.AsType[*refusal](err); ok && e.mayBeRateLimit() {
		return min(max(e.wait, time.Minute), time.Hour)
	}
	return 0
}

// Post sets the status of a commit. Posting the same status again succeeds.
func Post(ctx context.Context, repo Repository, status Status) error {
	endpoints, err := repo.endpoints()
	if err != nil {
		return err
	}
	c := newClient(repo)
	defer c.http.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	// No refusal ends the search, because a forge may refuse the paths of other forges in any way.
	var best *refusal
	for _, e := range endpoints {
		err := c.post(ctx, e, status)
		refused, ok := errors.AsType[*refusal](err)
		if !ok || refused.isBusy() {
			return err
		}
		if best == nil || refused.relevance() >= best.relevance() {
			best = refused
		}
	}
	return best
}

type client struct {
	http  *http.Client
	token string
}

func newClient(repo Repository) *client {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment}
	if repo.CACert != "" {
		roots, err := x509.SystemCertPool()
		if err != nil { // the machine has no certificates
			roots = x509.NewCertPool()
		}
		roots.AppendCertsFromPEM([]byte(repo.CACert))
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}

	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &client{http: &http.Client{Transport: transport, CheckRedirect: noRedirects}, token: repo.Token}
}

func (c *client) post(ctx context.Context, e endpoint, s Status) error {
	body := map[string]string{"state": string(s.State), "context": s.name(), "description": oneLine(s.Description)}
	if e.gitLab {
		body["state"] = map[State]string{Pending: "running", Success: "success", Failure: "failed"}[s.State]
		body["ref"] = s.Branch
	}
	err := c.do(ctx, http.MethodPost, e.url+"/statuses/"+url.PathEscape(s.Commit), body, &struct{}{})

	// GitLab refuses to change a running status to running.
	refused, ok := errors.AsType[*refusal](err)
	mayBeRepeated := ok && refused.code == http.StatusBadRequest && e.gitLab && s.State == Pending
	if mayBeRepeated && c.isRunning(ctx, e, s) {
		return nil
	}
	return err
}

// isRunning reports whether GitLab shows the status as running.
func (c *client) isRunning(ctx context.Context, e endpoint, s Status) bool {
	type item struct{ Name, Status string }
	var list []item
	query := url.Values{"name": {s.name()}, "ref": {s.Branch}}.Encode()
	path := "/repository/commits/" + url.PathEscape(s.Commit) + "/statuses?" + query

	err := c.do(ctx, http.MethodGet, e.url+path, nil, &list)
	return err == nil && slices.Contains(list, item{s.name(), "running"})
}

// do sends a request, and decodes the response into result.
func (c *client) do(ctx context.Context, method, address string, body map[string]string, result any) error {
	var content []byte
	if body != nil {
		content, _ = json.Marshal(body) // cannot fail for strings
	}
	req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(content))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", "application/json")
	req.Header.Set("User-Agent", "drover")

	res, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }() // read-only
	decoder := json.NewDecoder(io.LimitReader(res.Body, maxResponse))

	if res.StatusCode >= http.StatusMultipleChoices {
		return c.refusalOf(res, decoder)
	}
	if decoder.Decode(result) != nil { // such as the login page of a proxy
		return fmt.Errorf("%s did not respond like the API of a forge; check --forge-url", req.URL.Host)
	}
	return nil
}

func (c *client) refusalOf(res *http.Response, body *json.Decoder) *refusal {
	// GitHub reports its rate limits with 403 too.
	exhausted := res.Header.Get("Retry-After") != "" || res.Header.Get("X-RateLimit-Remaining") == "0"
	e := &refusal{code: res.StatusCode, rateLimited: exhausted || res.StatusCode == http.StatusTooManyRequests}
	if seconds, err := strconv.ParseInt(res.Header.Get("Retry-After"), 10, 32); err == nil {
		e.wait = time.Duration(seconds) * time.Second
	} else if reset, err := strconv.ParseInt(res.Header.Get("X-RateLimit-Reset"), 10, 64); err == nil && exhausted {
		if sent, err := http.ParseTime(res.Header.Get("Date")); err == nil { // the clocks may differ
			e.wait = time.Unix(reset, 0).Sub(sent)
		}
	}

	var reason struct{ Message, Error any } // GitLab's message may be an object
	if body.Decode(&reason) != nil {
		return e
	}
	if reason.Message == nil {
		reason.Message = reason.Error
	}
	if reason.Message != nil {
		e.message = oneLine(strings.ReplaceAll(fmt.Sprint(reason.Message), c.token, "***"))
	}
	return e
}

// oneLine returns text as a description that every forge accepts. GitHub refuses characters of four bytes.
func oneLine(text string) string {
	line := []rune(strings.Join(strings.Fields(text), " "))
	if len(line) > maxDescription {
		line = append(line[:maxDescription-1], '…')
	}

	for i, r := range line {
		if r > 0xffff || !unicode.IsPrint(r) {
			line[i] = unicode.ReplacementChar
		}
	}
	return string(line)
}
