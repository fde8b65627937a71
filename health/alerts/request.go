package alerts

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	// sendTimeout limits one request.
	sendTimeout  = 10 * time.Second
	maxRedirects = 5
	// maxReadBytes limits how much of a response is read, and maxShownBytes how much of it a test reports.
	maxReadBytes  = 16 << 10
	maxShownBytes = 200
	// minSecretBytes is the length from which a part of a URL is hidden in responses and errors.
	minSecretBytes = 4
)

// response is the outcome of a request. It contains no part of the URL.
type response struct {
	status int // 0 if there was none
	body   string
	err    error // nil if the receiver accepted the request; omits the body, because every user can read conditions
}

func (n *Notifier) post(ctx context.Context, rawURL string, m Message) response {
	body, err := json.Marshal(struct {
		Message
		AllowedMentions map[string][]string `json:"allowed_mentions"` // read by Discord
	}{m, map[string][]string{"parse": {}}})
	if err != nil {
		return response{err: err}
	}
	return n.request(ctx, http.MethodPost, rawURL, body)
}

func (n *Notifier) request(ctx context.Context, method, rawURL string, body []byte) response {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, rawURL, bytes.NewReader(body))
	if err != nil {
		return response{err: errors.New("the URL is invalid")}
	}
	req.Header.Set("User-Agent", "drover")
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}

	res, err := (&http.Client{Transport: n.cfg.Transport, CheckRedirect: checkRedirect}).Do(req)
	if err != nil {
		return response{err: errors.New("cannot reach the receiver: " + describeFailure(err, req.URL))}
	}
	defer func() { _ = res.Body.Close() }() // the body is only read

	text, _ := io.ReadAll(io.LimitReader(res.Body, maxReadBytes)) // the status decides
	out := response{status: res.StatusCode, body: hideURL(string(text), req.URL)}
	if res.StatusCode/100 != 2 {
		out.err = fmt.Errorf("the receiver responded with %d %s", res.StatusCode, http.StatusText(res.StatusCode))
	}
	return out
}

// checkRedirect refuses a redirect that turns a POST into a GET, which would succeed without the message.
func checkRedirect(req *http.Request, via []*http.Request) error {
	if req.Method != via[0].Method || len(via) > maxRedirects {
		return http.ErrUseLastResponse
	}
	req.Header.Del("Referer")
	return nil
}

// describeFailure returns why a request to u got no response.
func describeFailure(err error, u *url.URL) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("no response within %s", sendTimeout)
	}

	if opErr, ok := errors.AsType[*net.OpError](err); ok {
		err = opErr.Err
	} else if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err
	}
	return hideURL(err.Error(), u)
}

// hideURL returns the start of a text as one line, without the parts of u.
func hideURL(text string, u *url.URL) string {
	password, _ := u.User.Password()
	query, _ := url.QueryUnescape(u.RawQuery) // its raw form is hidden in any case
	parts := strings.FieldsFunc(u.RequestURI()+"/"+u.Path+"/"+query, func(r rune) bool {
		return strings.ContainsRune("/?&=", r)
	})
	parts = append(parts, u.Hostname(), u.User.Username(), password)
	slices.SortFunc(parts, func(a, b string) int { return cmp.Compare(len(b), len(a)) })

	for _, part := range parts {
		if len(part) >= minSecretBytes {
			text = strings.ReplaceAll(text, part, "***")
		}
	}
	return truncate(strings.TrimSpace(oneLine(text)), maxShownBytes)
}
